//! File operations whose errors name the file.

use std::{fs, io::ErrorKind, path::Path};

use anyhow::Context;

pub(super) fn read(path: &Path) -> anyhow::Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

pub(super) fn read_if_present(path: &Path) -> anyhow::Result<Option<String>> {
    path.exists().then(|| read(path)).transpose()
}

/// Replaces the file atomically. Only its owner can read a file that has a private key.
pub(super) fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    let mode = if has_key(text) {
        0o600
    } else if text.starts_with("#!") {
        0o755
    } else {
        0o644
    };
    create_parent(path)?;
    Ok(certs::issue::write_whole(path, text.as_bytes(), mode)?)
}

pub(super) fn has_key(text: &str) -> bool {
    text.contains("PRIVATE KEY")
}

/// Removes a file or a whole folder, if it exists.
pub(super) fn remove(path: &Path) -> anyhow::Result<()> {
    let removed = if path.is_dir() {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    };
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.with_context(|| format!("cannot remove {}", path.display())),
    }
}

pub(super) fn rename(from: &Path, to: &Path) -> anyhow::Result<()> {
    create_parent(to)?;
    fs::rename(from, to)
        .with_context(|| format!("cannot move {} to {}", from.display(), to.display()))
}

/// Returns the sorted names of a folder's entries.
pub(super) fn names_in(folder: &Path) -> anyhow::Result<Vec<String>> {
    let list = || -> std::io::Result<Vec<String>> {
        let entries = fs::read_dir(folder)?;
        entries
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect()
    };
    let mut names = list().with_context(|| format!("cannot list {}", folder.display()))?;
    names.sort();
    Ok(names)
}

/// Copies a folder, except for hidden entries, and the databases and logs of a server that runs in it.
pub(super) fn copy_configuration(from: &Path, to: &Path) -> anyhow::Result<()> {
    const FILE_BYTES_MAX: u64 = 1 << 20;
    for name in names_in(from)?.iter().filter(|name| !name.starts_with('.')) {
        let source = from.join(name);
        if source.is_dir() {
            copy_configuration(&source, &to.join(name))?;
        } else if source
            .metadata()
            .is_ok_and(|file| file.is_file() && file.len() <= FILE_BYTES_MAX)
        {
            create_parent(&to.join(name))?;
            fs::copy(&source, to.join(name))
                .with_context(|| format!("cannot copy {}", source.display()))?;
        }
    }
    Ok(())
}

fn create_parent(path: &Path) -> anyhow::Result<()> {
    let parent = path.parent().unwrap_or(path);
    fs::create_dir_all(parent).with_context(|| format!("cannot create {}", parent.display()))
}
