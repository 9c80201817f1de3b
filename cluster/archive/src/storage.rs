//! Directories and object stores. They store bytes under names, and know no format of the content.

mod bucket;
mod directory;
mod gcs;
mod object_store;
mod s3;

pub use self::{
    directory::FileModes,
    gcs::Gcs,
    object_store::{Listing, ObjectStore},
    s3::S3,
};
pub(crate) use bucket::Bucket;
pub(crate) use directory::{Directory, PartialFile};
pub(crate) use object_store::{LISTING_MAX, too_large};
