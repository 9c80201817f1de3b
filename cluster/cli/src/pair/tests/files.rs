//! Generating files in a real directory, and merging them with an operator's edits.

use std::{fs, os::unix::fs::PermissionsExt, path::Path};

use super::{ONE_HOST, WITH_TEMPORAL, described};
use crate::{
    certificates::Operator,
    pair::{
        authorities::{Authorities, Phase, exist_in},
        description::Description,
        directory::Directory,
        disk::{has_key, names_in},
        files::generate,
    },
};

const CONFIG: &str = "west/meridian.yaml";

/// Returns the paths of the changed files.
fn update(dir: &Path, description: &Description) -> anyhow::Result<Vec<String>> {
    let authorities = if exist_in(dir) {
        Authorities::open(dir, Operator::default())?
    } else {
        Authorities::create(dir, Operator::default(), &Default::default())?
    };
    let files = generate(description, &authorities, &[])?;
    let changes = Directory::open(dir)?.update(files)?;
    assert!(
        !changes
            .iter()
            .flat_map(|change| &change.diff)
            .any(|diff| has_key(diff))
    );
    Ok(changes.into_iter().map(|change| change.path).collect())
}

fn pair() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    update(dir.path(), &described(&[])).unwrap();
    dir
}

fn read(dir: &Path, name: &str) -> String {
    fs::read_to_string(dir.join(name)).unwrap()
}

fn with_shards(count: u16) -> Description {
    described(&[("shards = 16", &format!("shards = {count}"))])
}

#[test]
fn a_second_run_changes_nothing_and_only_the_owner_reads_keys() {
    let helm = [
        ONE_HOST,
        ("balancer =", "helm = true #"),
        ("sqlite:meridian.db", "mysql://a@b/c"),
    ];
    for description in [described(&[WITH_TEMPORAL]), described(&helm)] {
        let dir = tempfile::tempdir().unwrap();
        let written = update(dir.path(), &description).unwrap();
        assert!(update(dir.path(), &description).unwrap().is_empty());
        for name in written.iter().map(String::as_str).chain(["state.json"]) {
            let mode = dir
                .path()
                .join(name)
                .metadata()
                .unwrap()
                .permissions()
                .mode();
            assert!(
                !has_key(&read(dir.path(), name)) || mode & 0o777 == 0o600,
                "{name}"
            );
        }
    }
}

#[test]
fn a_backup_storage_is_added_to_both_sites_and_survives_a_rewrite_of_the_description() {
    let dir = pair();
    let text = format!(
        "{}\n[backups]\nstorage = \"gs://backups\"\n",
        described(&[ONE_HOST])
    );
    let description = Description::parse(&text).unwrap();
    assert_eq!(
        Description::parse(&description.to_string()).unwrap(),
        description
    );
    update(dir.path(), &description).unwrap();
    let history = r#"history: { state: enabled, allowedRoots: ["gs://backups"], provider: { gstorage: {} } }"#;
    for config in [CONFIG, "east/meridian.yaml"] {
        assert!(read(dir.path(), config).contains(history), "{config}");
    }
}

#[test]
fn edits_survive_a_change_of_other_lines() {
    let dir = pair();
    let edited = read(dir.path(), CONFIG) + "log: { level: warn }\n";
    fs::write(dir.path().join(CONFIG), edited.replace('\n', "\r\n")).unwrap();
    assert_eq!(update(dir.path(), &with_shards(32)).unwrap(), [CONFIG]);
    assert_eq!(
        read(dir.path(), CONFIG),
        edited.replace("Shards: 16", "Shards: 32")
    );
}

#[test]
fn a_conflict_replaces_nothing_until_that_conflict_is_resolved() {
    let dir = pair();
    let dir = dir.path();
    let edited = read(dir, CONFIG).replace("# fixed for", "# ours, for");
    fs::write(dir.join(CONFIG), &edited).unwrap();
    update(dir, &with_shards(32)).unwrap_err();
    let error = update(dir, &with_shards(32)).unwrap_err().to_string();
    let names = names_in(&dir.join("west")).unwrap();
    let conflict = names
        .iter()
        .find(|name| name.contains(".conflict-"))
        .unwrap();
    assert!(error.contains(conflict), "{error}");

    let resolved = edited.replace("Shards: 16", "Shards: 32");
    fs::write(dir.join("west").join(conflict), &resolved).unwrap();
    update(dir, &with_shards(64)).unwrap_err();
    assert_eq!(read(dir, CONFIG), edited);
    update(dir, &with_shards(32)).unwrap();
    assert_eq!(read(dir, CONFIG), resolved);
    assert!(!dir.join("west").join(conflict).exists());
}

#[test]
fn the_files_of_an_interrupted_run_do_not_count_as_edits() {
    let dir = pair();
    let dir = dir.path();
    let original = read(dir, CONFIG);
    // The script is written after the configuration, through this path.
    let obstacle = dir.join("west/start.sh.new");
    fs::create_dir(&obstacle).unwrap();
    update(dir, &described(&[(".com/west", ".com/empty")])).unwrap_err();
    assert_ne!(read(dir, CONFIG), original);
    fs::remove_dir(obstacle).unwrap();
    update(dir, &described(&[])).unwrap();
    assert_eq!(read(dir, CONFIG), original);
}

#[test]
fn a_removed_site_keeps_its_database_and_edited_files() {
    let dir = pair();
    for name in ["east/meridian.db", "east/settings.yaml"] {
        fs::write(dir.path().join(name), "ours").unwrap();
    }
    let mut alone = described(&[]);
    alone.sites.pop();
    update(dir.path(), &alone).unwrap();
    assert_eq!(
        names_in(&dir.path().join("east")).unwrap(),
        ["meridian.db", "settings.yaml"]
    );
    assert!(!read(dir.path(), "haproxy.cfg").contains("server east"));
}

#[test]
fn one_command_at_a_time_uses_a_directory() {
    let dir = pair();
    let before = names_in(dir.path()).unwrap();
    let dry_run = Directory::open_copy(dir.path()).unwrap();
    assert!(Directory::open(dir.path()).is_err() && dry_run.root.exists());
    drop(dry_run);
    assert_eq!(names_in(dir.path()).unwrap(), before);
}

#[test]
fn no_phase_of_two_replacements_changes_trust_and_identity_together_or_needs_a_restart() {
    let dir = pair();
    let authorities = Authorities::open(dir.path(), Operator::default()).unwrap();
    let trust = [
        "west/ca.crl",
        "west/ca.pem",
        "west/client-cas.pem",
        "west/clients.crl",
    ];
    let identity = ["west/west.key", "west/west.pem"];
    for expected in [&trust[..], &identity, &trust].repeat(2) {
        authorities.advance(&Default::default()).unwrap();
        let mut changed = update(dir.path(), &described(&[])).unwrap();
        changed.retain(|path| path.starts_with("west/"));
        assert_eq!(changed, expected);
    }
    assert_eq!(authorities.phase(), Phase::Settled);
}

#[test]
fn a_missing_ca_is_recovered_or_reported_but_never_created() {
    let dir = pair();
    let open = || Authorities::open(dir.path(), Operator::default());
    open().unwrap().advance(&Default::default()).unwrap();
    fs::rename(dir.path().join("ca"), dir.path().join("ca.previous")).unwrap();
    assert_eq!(open().unwrap().phase(), Phase::Switching);
    fs::remove_dir_all(dir.path().join("ca/clients")).unwrap();
    assert!(open().is_err());
}
