//! Tells the tests where the published descriptors of the public API are.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if let Ok(path) = std::env::var("DEP_TEMPORALIO_PROTOS_DESCRIPTOR_PATH") {
        println!("cargo::rustc-env=PUBLISHED_DESCRIPTORS={path}");
    }
}
