//! Finds PostgreSQL's programs, and the system user that runs them.

use std::{
    os::unix::{
        fs::{MetadataExt, chown},
        process::CommandExt,
    },
    path::{Path, PathBuf},
    process::Command,
};

/// The reason why PostgreSQL cannot run on this machine. Callers skip their test or drill.
#[derive(Debug, thiserror::Error)]
pub enum Unavailable {
    /// No folder has the server's programs.
    #[error("needs PostgreSQL: apt-get install postgresql")]
    NotInstalled,
    /// The caller is root, and there is no user to switch to.
    #[error("PostgreSQL cannot run as root, and user postgres does not exist; run as another user")]
    NoUser,
}

/// The PostgreSQL programs of this machine.
#[derive(Clone)]
pub struct Installation {
    folder: PathBuf,
    /// The user and group ids to switch to, because PostgreSQL refuses to run as root.
    user: Option<(u32, u32)>,
}

impl Installation {
    /// Returns the newest version in Debian's folders, or else the first on the `PATH`.
    pub fn find() -> Result<Self, Unavailable> {
        const REQUIRED: [&str; 4] = ["initdb", "postgres", "createdb", "pg_isready"];
        let path = std::env::var_os("PATH").unwrap_or_default();
        let folder = debian_folders()
            .chain(std::env::split_paths(&path))
            .find(|folder| REQUIRED.iter().all(|name| folder.join(name).is_file()))
            .ok_or(Unavailable::NotInstalled)?;
        let is_root = std::fs::metadata("/proc/self").is_ok_and(|own| own.uid() == 0);
        let user = if is_root {
            Some(postgres_user().ok_or(Unavailable::NoUser)?)
        } else {
            None
        };
        Ok(Self { folder, user })
    }

    /// Returns a command that runs as the server's user. `program` is the name of one of
    /// PostgreSQL's programs, or an absolute path.
    pub fn command(&self, program: impl AsRef<Path>) -> Command {
        let mut command = Command::new(self.folder.join(program));
        // The server's user may have no access to the caller's working directory.
        command.current_dir("/");
        if let Some((uid, gid)) = self.user {
            command.uid(uid).gid(gid);
        }
        command
    }

    /// Makes the server's user the owner of a folder.
    pub(super) fn take_ownership(&self, folder: &Path) -> std::io::Result<()> {
        match self.user {
            Some((uid, gid)) => chown(folder, Some(uid), Some(gid)),
            None => Ok(()),
        }
    }
}

/// Returns the program folder of each installed version, newest first.
fn debian_folders() -> impl Iterator<Item = PathBuf> {
    let entries = std::fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten();
    let mut versions: Vec<_> = entries.flatten().collect();
    versions.sort_by_key(|entry| entry.file_name().to_string_lossy().parse::<u32>().ok());
    versions
        .into_iter()
        .rev()
        .map(|entry| entry.path().join("bin"))
}

fn postgres_user() -> Option<(u32, u32)> {
    let passwd = std::fs::read_to_string("/etc/passwd").ok()?;
    let line = passwd.lines().find(|line| line.starts_with("postgres:"))?;
    let mut fields = line.split(':').skip(2);
    Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
}
