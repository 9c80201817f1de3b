//! A directory whose files appear atomically and survive a power loss.
//!
//! A marker file distinguishes an archive's root from a bare mount point. Every write checks it.

use std::{
    collections::BTreeSet,
    fs::{self, DirBuilder, File, Permissions},
    io::{self, ErrorKind, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
    time::Duration,
};

use bytes::Bytes;
use tempfile::NamedTempFile;
use tokio::sync::Semaphore;

use super::object_store::{LISTING_MAX, Listing};
use crate::{
    error::{ArchiveError, Result},
    names::PROBE,
};

const TIMEOUT: Duration = Duration::from_secs(60);

const MARKER: &str = ".meridian-archive";

/// A call to a hung mount cannot be cancelled. This keeps such calls from taking all of the
/// runtime's blocking threads, which name resolution needs too.
static THREADS: Semaphore = Semaphore::const_new(64);

/// The permission bits of new files and directories.
#[derive(Clone, Copy, Debug)]
pub struct FileModes {
    /// Of files.
    pub file: u32,
    /// Of directories, before the umask applies.
    pub directory: u32,
}

#[derive(Clone)]
pub(crate) struct Directory {
    pub(crate) root: PathBuf,
    pub(crate) modes: FileModes,
    /// Whether a file that is not found is an error unless the root is an archive.
    pub(crate) must_exist: bool,
}

/// A file that readers cannot see yet. Dropping it deletes it.
pub(crate) struct PartialFile(NamedTempFile);

impl Directory {
    /// The prefix of the files that are being written.
    pub(crate) const PARTIAL: &str = ".partial-";

    /// Creates the root and its marker. Only the first use of a URI may call this.
    ///
    /// Refuses if one of the archives `in_use` is missing and may be on the same volume: it contains
    /// the root, or is below the root's nearest existing directory.
    pub(crate) async fn create_root(&self, in_use: Vec<PathBuf>) -> Result<()> {
        let modes = self.modes;
        self.blocking("", move |root| {
            if is_archive(root)? {
                return write_marker(root, modes);
            }
            let existing = root.ancestors().find(|path| path.is_dir()).unwrap_or(root);
            for other in in_use {
                if (root.starts_with(&other) || other.starts_with(existing)) && !is_archive(&other)?
                {
                    let other = other.display();
                    return Err(missing_marker(&format!("the archive {other}")));
                }
            }
            create_directory(root, modes)?;
            write_marker(root, modes)
        })
        .await
    }

    /// Whether the root's path starts with one of `files`, after resolving symbolic links.
    pub(crate) async fn extends_any(&self, files: Vec<PathBuf>) -> Result<bool> {
        self.blocking("", move |root| {
            let text = |path: &Path| resolve(path).to_string_lossy().to_lowercase();
            Ok(files.iter().any(|file| {
                let (root, file) = (text(root), text(file));
                let rest = root.strip_prefix(&file);
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '.', '/']))
            }))
        })
        .await
    }

    /// Appends to `file`, or to a new file. An unmarked root is an error: its volume may be unmounted.
    pub(crate) async fn append(
        &self,
        file: Option<PartialFile>,
        data: Bytes,
    ) -> Result<PartialFile> {
        let modes = self.modes;
        self.blocking("", move |root| {
            let mut file = match file {
                Some(PartialFile(file)) => file,
                None => {
                    check_root(root, modes)?;
                    NamedTempFile::with_prefix_in(Self::PARTIAL, root)?
                }
            };
            file.write_all(&data)?;
            Ok(PartialFile(file))
        })
        .await
    }

    /// Makes the file durable under `name`.
    pub(crate) async fn publish(&self, file: PartialFile, name: &str) -> Result<()> {
        let rename = |file: NamedTempFile, path: &Path| Ok(file.persist(path).map(drop)?);
        self.publish_with(file, name, rename).await
    }

    /// Like [`Self::publish`], unless a file has that name. Returns whether none had.
    pub(crate) async fn publish_new(&self, file: PartialFile, name: &str) -> Result<bool> {
        let rename = |file: NamedTempFile, path: &Path| match file.persist_noclobber(path) {
            Err(failure) if failure.error.kind() == ErrorKind::AlreadyExists => Ok(false),
            renamed => Ok(renamed.map(|_| true)?),
        };
        self.publish_with(file, name, rename).await
    }

    async fn publish_with<T: Send + 'static>(
        &self,
        PartialFile(file): PartialFile,
        name: &str,
        rename: fn(NamedTempFile, &Path) -> io::Result<T>,
    ) -> Result<T> {
        let modes = self.modes;
        self.blocking(name, move |path| {
            let parent = path.parent().ok_or(ErrorKind::InvalidInput)?;
            create_directory(parent, modes)?;
            file.as_file()
                .set_permissions(Permissions::from_mode(modes.file))?;
            file.as_file().sync_all()?;
            let result = rename(file, path)?;
            File::open(parent)?.sync_all().map(|()| result)
        })
        .await
    }

    /// Makes an existing file durable. Its writer may have died before it did so.
    pub(crate) async fn sync(&self, name: &str) -> Result<()> {
        self.blocking(name, |path| {
            path.ancestors()
                .take(2)
                .try_for_each(|path| File::open(path)?.sync_all())
        })
        .await
    }

    /// Runs `call` on the path of `name`. Returns `None` if the path does not exist.
    pub(crate) async fn if_exists<T: Send + 'static>(
        &self,
        name: &str,
        call: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<Option<T>> {
        let required = self.must_exist.then(|| self.root.clone());
        self.blocking(name, move |path| match call(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => match required {
                Some(root) if !is_archive(&root)? => Err(missing_marker("the archive")),
                _ => Ok(None),
            },
            result => result.map(Some),
        })
        .await
    }

    /// Lists the files of one folder in descending order, which puts the newest visibility records first.
    ///
    /// Each call reads the whole folder, so `admits` keeps unwanted names from filling pages.
    pub(crate) async fn list(
        &self,
        prefix: &str,
        after: Option<&str>,
        admits: impl Fn(&str) -> bool + Send + 'static,
    ) -> Result<Listing> {
        let folder = &prefix[..prefix.rfind('/').map_or(0, |at| at + 1)];
        let (parent, prefix, after) = (
            folder.to_owned(),
            prefix.to_owned(),
            after.map(str::to_owned),
        );
        let listing = self.if_exists(folder, move |path| {
            let (mut names, mut is_truncated) = (BTreeSet::new(), false);
            for entry in fs::read_dir(path)? {
                let entry = entry?;
                let name = format!("{parent}{}", entry.file_name().display());
                if name.starts_with(&prefix)
                    && after.as_ref().is_none_or(|after| name < *after)
                    && admits(&name)
                    && !entry.file_type().is_ok_and(|kind| kind.is_dir())
                {
                    names.insert(name);
                }
                if LISTING_MAX < names.len() {
                    names.pop_first();
                    is_truncated = true;
                }
            }
            Ok(Listing {
                names: names.into_iter().rev().collect(),
                is_truncated,
            })
        });
        Ok(listing.await?.unwrap_or_default())
    }

    #[allow(
        clippy::disallowed_methods,
        reason = "simulations archive to an object store"
    )]
    async fn blocking<T: Send + 'static>(
        &self,
        name: &str,
        call: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T> {
        let path = self.root.join(name);
        let result = tokio::time::timeout(TIMEOUT, async {
            let permit = THREADS.acquire().await;
            tokio::task::spawn_blocking(move || {
                let _permit = permit;
                call(&path)
            })
            .await?
        });
        result
            .await
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|error| {
                let cause = format!("{}: {error}", self.root.join(name).display());
                match error.kind() {
                    ErrorKind::InvalidData | ErrorKind::UnexpectedEof => {
                        ArchiveError::Damaged(cause)
                    }
                    _ => ArchiveError::Unavailable(cause),
                }
            })
    }
}

/// Fails unless `root` has the marker. Adds it to an archive of Temporal or of an earlier release.
fn check_root(root: &Path, modes: FileModes) -> io::Result<()> {
    if root.join(MARKER).try_exists()? {
        return Ok(());
    }
    if root.try_exists()? && has_archived_files(root)? {
        return write_marker(root, modes);
    }
    Err(missing_marker("the archive"))
}

fn is_archive(root: &Path) -> io::Result<bool> {
    Ok(root.join(MARKER).try_exists()? || root.try_exists()? && has_archived_files(root)?)
}

fn missing_marker(archive: &str) -> io::Error {
    io::Error::other(format!(
        "{archive}'s marker file {MARKER} is missing. Mount the archive's volume; to start a new \
         archive here instead, create the directory and an empty file of that name in it"
    ))
}

fn has_archived_files(root: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(root)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let is_record =
            |inner: fs::DirEntry| inner.path().extension() == Some("visibility".as_ref());
        // Other folders, such as `lost+found`, may be unreadable.
        let has_records =
            || fs::read_dir(entry.path()).is_ok_and(|all| all.flatten().any(is_record));
        if name == PROBE || name.ends_with(".history") || has_records() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn write_marker(root: &Path, modes: FileModes) -> io::Result<()> {
    let mut options = File::options();
    options.write(true).create_new(true).mode(modes.file);
    match options.open(root.join(MARKER)) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        created => created?
            .sync_all()
            .and_then(|()| File::open(root)?.sync_all()),
    }
}

/// Makes a path absolute, and resolves the links in the part of it that exists.
fn resolve(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolved = path.ancestors().find_map(|existing| {
        let mut resolved = existing.canonicalize().ok()?;
        resolved.extend(path.strip_prefix(existing).ok()?);
        Some(resolved)
    });
    resolved.unwrap_or(path)
}

fn create_directory(path: &Path, modes: FileModes) -> io::Result<()> {
    let missing = path.ancestors().take_while(|path| !path.is_dir()).count();
    DirBuilder::new()
        .recursive(true)
        .mode(modes.directory)
        .create(path)?;
    let mut changed = path.ancestors().skip(1).take(missing);
    changed.try_for_each(|parent| File::open(parent)?.sync_all())
}
