//! Archives in buckets, against mock servers on the loopback interface.

mod bucket;
mod exact_names;
mod failures;
mod gcs;
#[path = "../../../../schema/http/tests/it/mock.rs"]
mod mock;
mod records;
mod s3;
mod time_queries;
mod trailing_slash;
mod write_once;
