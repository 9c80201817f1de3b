//! A backup in its storage: the format of its objects, and the chains that they form.
//!
//! No two writers write the same object, so the storage needs no conditional write. A manifest names
//! only segments that are durable. docs/reference/backup-format.md describes the format.

mod catalog;
mod chain;
mod envelope;
mod lease;
mod names;
mod objects;

pub(crate) use self::{
    catalog::{Catalog, Gap, Restorable},
    chain::{end_segment, segment_name},
    lease::ErasureLease,
    names::SegmentName,
    objects::Objects,
};
