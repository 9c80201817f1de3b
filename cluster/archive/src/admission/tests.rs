//! Which directories an archive creates, adopts and refuses.

use std::{fs, path::Path};

use super::*;
use crate::{FileModes, Providers};

fn archives(change: impl FnOnce(&mut Policy)) -> Archives {
    let modes = FileModes {
        file: 0o600,
        directory: 0o700,
    };
    let mut history = Policy {
        is_enabled: true,
        providers: Providers {
            file: Some(Ok(modes)),
            ..Providers::default()
        },
        ..Policy::default()
    };
    change(&mut history);
    Archives {
        history,
        ..Archives::default()
    }
}

fn at(path: &Path) -> Archival {
    Archival {
        history_state: ENABLED,
        history_uri: format!("file://{}", path.display()),
        ..Archival::default()
    }
}

fn other(archival: Archival) -> [Arc<Namespace>; 1] {
    [Arc::new(Namespace {
        id: "other-id".into(),
        archival,
        ..Namespace::default()
    })]
}

async fn enable(archives: &Archives, path: &Path, others: &[Arc<Namespace>]) -> Result<()> {
    let stored = Archival::default();
    archives.admit(&stored, &mut at(path), others).await
}

async fn write(archives: &Archives, path: &Path) -> Result<()> {
    let location = archives.for_writing(Kind::History, &at(path))?.unwrap();
    location.put("folder/run", vec![1].into()).await
}

#[tokio::test]
async fn only_the_first_use_of_a_uri_creates_its_directory() {
    let (mount, archives) = (tempfile::tempdir().unwrap(), archives(|_| {}));
    for root in [mount.path().join("runs"), mount.path().to_owned()] {
        let disabled = Archival {
            history_state: 0,
            ..at(&root)
        };
        for refused in [
            archives.check(&at(&root)).await,
            write(&archives, &root).await,
            enable(&archives, &root, &other(at(&root.join("")))).await,
            archives.admit(&disabled, &mut at(&root), &[]).await,
        ] {
            let error = refused.unwrap_err().to_string();
            assert!(error.contains(".meridian-archive is missing"), "{error}");
        }
        assert_eq!(fs::read_dir(&mount).unwrap().count(), 0);
    }
    let root = mount.path().join("runs");
    enable(&archives, &root, &[]).await.unwrap();
    enable(&archives, &root, &other(at(&root))).await.unwrap();
    archives.check(&at(&root)).await.unwrap();
    write(&archives, &root).await.unwrap();
}

#[tokio::test]
async fn an_unmarked_archive_is_adopted() {
    for (file, is_archive) in [
        (".meridian-probe", true),
        ("123_0.history", true),
        ("id/1_2.visibility", true),
        ("lost+found/other", false),
    ] {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "").unwrap();
        let written = write(&archives(|_| {}), root.path()).await;
        assert_eq!(written.is_ok(), is_archive, "{file}");
        assert_eq!(root.path().join(".meridian-archive").exists(), is_archive);
    }
}

#[tokio::test]
async fn a_uri_cannot_name_the_database_or_another_archive() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    std::os::unix::fs::symlink(folder, folder.join("link")).unwrap();
    let archives = archives(|policy| policy.server_files = vec![folder.join("west.db")]);
    let others = other(Archival::default());
    for path in [
        "west.db-journal",
        "west.db.mark/runs",
        "link/west.db-wal",
        "runs/other-id/2026_team",
        "runs/%4Fther-id",
        "runs/123_0.history",
        "runs/.meridian-probe",
    ] {
        let refused = enable(&archives, &folder.join(path), &others).await;
        assert!(matches!(refused, Err(ArchiveError::Invalid(_))), "{path}");
        assert_eq!(fs::read_dir(folder).unwrap().count(), 1, "{path}");
    }
    enable(&archives, &folder.join("runs"), &others)
        .await
        .unwrap();
}

#[tokio::test]
async fn allowed_roots_confine_new_uris_only() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    enable(&archives(|_| {}), &path("old"), &[]).await.unwrap();
    let archives = archives(|policy| {
        policy.allowed_roots = vec![at(&path("teams")).history_uri];
        policy.default_uri = at(&path("default")).history_uri;
    });
    for (name, is_allowed) in [
        ("teams", true),
        ("teams/a", true),
        ("default", true),
        ("default/a", false),
        ("teams-2", false),
        ("teams/../a", false),
        ("teams/%2e%2e/a", false),
    ] {
        let enabled = enable(&archives, &path(name), &[]).await;
        assert_eq!(enabled.is_ok(), is_allowed, "{name}");
    }
    let stored = Archival {
        history_state: 0,
        ..at(&path("old"))
    };
    let mut change = at(&path("old"));
    archives.admit(&stored, &mut change, &[]).await.unwrap();
    write(&archives, &path("old")).await.unwrap();
}

#[tokio::test]
async fn a_list_skips_directories() {
    let (root, archives) = (tempfile::tempdir().unwrap(), archives(|_| {}));
    enable(&archives, root.path(), &[]).await.unwrap();
    write(&archives, root.path()).await.unwrap();
    fs::create_dir(root.path().join("folder/2026_team")).unwrap();
    let location = archives.for_writing(Kind::History, &at(root.path()));
    let listing = location.unwrap().unwrap().list("folder/", None).await;
    assert_eq!(listing.unwrap().names, ["folder/run"]);
}

#[tokio::test]
async fn no_directory_is_created_in_or_beside_an_archive_that_is_missing() {
    let (mount, archives) = (tempfile::tempdir().unwrap(), archives(|_| {}));
    let first = mount.path().join("runs");
    let (others, new) = (
        other(at(&first)),
        [first.join("team"), mount.path().join("team")],
    );
    for root in &new {
        let error = enable(&archives, root, &others).await.unwrap_err();
        assert!(error.to_string().contains("/runs's marker file"), "{error}");
        assert_eq!(fs::read_dir(&mount).unwrap().count(), 0);
    }
    enable(&archives, &first, &[]).await.unwrap();
    for root in &new {
        enable(&archives, root, &others).await.unwrap();
    }
}

#[tokio::test]
async fn a_missing_archive_is_unavailable_rather_than_empty() {
    let (mount, archives) = (
        tempfile::tempdir().unwrap(),
        archives(|p| p.is_readable = true),
    );
    let mut settings = at(mount.path());
    let read = async |settings: &Archival| {
        let location = archives
            .for_reading(Kind::History, settings)
            .unwrap()
            .unwrap();
        let (listing, file) = (location.list("id/", None).await, location.get("run").await);
        assert_eq!(listing.is_ok(), file.is_ok());
        file
    };
    assert!(matches!(
        read(&settings).await,
        Err(ArchiveError::Unavailable(_))
    ));
    // A URI that is not enabled may never have been created.
    settings.history_state = 0;
    assert_eq!(read(&settings).await.unwrap(), None);
    enable(&archives, mount.path(), &[]).await.unwrap();
    assert_eq!(read(&at(mount.path())).await.unwrap(), None);
}
