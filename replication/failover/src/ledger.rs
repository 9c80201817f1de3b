//! The ledger as operators read it. History hosts write its entries; this module adds whether they
//! are complete.

pub(crate) mod coverage;
pub(crate) mod delivery;
pub(crate) mod query;
