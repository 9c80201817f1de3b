//! The drills that `build.rs` embeds in the binary.

use std::path::{Path, PathBuf};

/// Their folder in the source tree.
pub const FOLDER: &str = "scenarios/drills";

/// Names and texts, sorted by name.
const DRILLS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/drills.rs"));

/// Returns the names, which commands accept in place of a path.
pub fn names() -> Vec<PathBuf> {
    DRILLS.iter().map(|(name, _)| name.into()).collect()
}

/// Reads a file, or else the built-in drill with this name.
pub fn read(path: &Path) -> std::io::Result<String> {
    match DRILLS.iter().find(|(name, _)| path == Path::new(name)) {
        Some((_, text)) if !path.is_file() => Ok((*text).to_owned()),
        _ => std::fs::read_to_string(path),
    }
}
