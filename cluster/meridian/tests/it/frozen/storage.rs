//! The folders that replace those in a sample's archival and backup URIs.

use std::{fs, path::Path};

use tempfile::TempDir;

use super::{Sample, file_names};

/// A folder whose path is as long as the stored one, so that it fits into the encoded records.
pub(super) struct Storage {
    pub(super) stored_path: String,
    folder: TempDir,
}

impl Storage {
    /// Creates the archive from format 4, which is empty, and the backups from format 6.
    pub(super) fn load_all(sample: &Sample) -> Vec<Self> {
        let archive = Self::create(sample, "archive");
        if let Some(archive) = &archive {
            // The release wrote this file when it enabled archival. Without it, the folder counts as
            // a bare mount point.
            let marker = if sample.format() < 5 {
                ".meridian-probe"
            } else {
                ".meridian-archive"
            };
            fs::write(archive.folder.path().join(marker), "").expect("write the marker");
        }
        let backups = Self::create(sample, "backups");
        if let Some(backups) = &backups {
            copy_folder(&sample.folder.join("backups"), backups.folder.path());
        }
        archive.into_iter().chain(backups).collect()
    }

    /// Returns `None` if the sample has no such folder.
    fn create(sample: &Sample, name: &str) -> Option<Self> {
        let stored_path = sample.manifest[name].as_str()?.to_owned();
        let folder = tempfile::Builder::new()
            .prefix(&format!("{name}-"))
            .rand_bytes(8)
            .tempdir_in("/tmp")
            .expect("create a folder");
        Some(Self {
            stored_path,
            folder,
        })
    }

    pub(super) fn path(&self) -> &str {
        self.folder.path().to_str().expect("an ASCII path")
    }
}

fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("create a folder");
    for name in file_names(from) {
        let source = from.join(&name);
        if source.is_dir() {
            copy_folder(&source, &to.join(name));
        } else {
            fs::copy(source, to.join(name)).expect("copy a file");
        }
    }
}
