//! Exhaustive checks of the procedures.

mod handover_model;
mod paths;
mod relocation_model;
