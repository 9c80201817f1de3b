//! Drawings of branches as scripts, and the law that the order of arrival does not matter.

mod crowd;
mod deletion_model;
mod election;
mod incoming;
mod migration;
mod script;
