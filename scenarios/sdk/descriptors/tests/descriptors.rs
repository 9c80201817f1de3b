//! The public API that the server is generated from is the published one.

use std::{env, fs, path::Path};

use prost::Message;
use prost_types::FileDescriptorSet;

/// Files of the published set that are not the server's: the SDK's own, those of the cloud and of the test server, and
/// those that every compiler has.
const OTHERS: [&str; 5] = [
    "temporal/sdk/",
    "temporal/api/cloud/",
    "temporal/api/testservice/",
    "health/",
    "google/protobuf/",
];

#[test]
fn the_stored_descriptors_are_the_published_ones() {
    let published = fs::read(env!("PUBLISHED_DESCRIPTORS")).expect("published descriptors");
    let mut set = FileDescriptorSet::decode(&*published).expect("a descriptor set");
    set.file
        .retain(|file| !OTHERS.iter().any(|other| file.name().starts_with(other)));
    for file in &mut set.file {
        file.source_code_info = None;
    }
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../proto/codegen/public.bin");
    if env::var_os("UPDATE_DESCRIPTORS").is_some() {
        fs::write(&stored, set.encode_to_vec()).expect("write");
    }
    assert!(
        fs::read(&stored).expect("stored descriptors") == set.encode_to_vec(),
        "after a new version of temporalio-protos run this test once with UPDATE_DESCRIPTORS=1"
    );
}
