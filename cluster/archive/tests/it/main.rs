//! Archives in buckets, against mock servers on the loopback interface.

mod bucket;
#[path = "../../../../schema/http/tests/it/mock.rs"]
mod mock;
mod s3;
