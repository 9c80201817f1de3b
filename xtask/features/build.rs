//! Exists so that the build dependencies take part in feature selection.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
}
