//! Migrations: numbered steps, each applied once, in order, in a transaction of its own together
//! with its entry in the version table. The entry has the step's checksum, and a binary that has
//! another text under that number rejects the database.
//!
//! Each step also records the lowest format level that a binary needs to run on it. A binary
//! accepts steps that it does not know as long as they allow its level, which is what lets old and
//! new processes share a database during a rolling upgrade.

use proto_ids::FormatLevel;
use schema_store::StoreError;

/// One step.
#[derive(Debug)]
pub(crate) struct Migration {
    pub(crate) version: i64,
    pub(crate) name: &'static str,
    pub(crate) sql: &'static str,
    /// The level of the oldest binary that may run after this step.
    pub(crate) min_format_level: FormatLevel,
}

/// The operation on a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wish {
    /// Tell its version.
    Look,
    /// Bring it to the newest version.
    Upgrade,
}

/// Where a database's schema stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaStatus {
    /// The database: a file, or a server's database.
    pub database: String,
    /// The version it has; 0 for an empty database.
    pub version: i64,
    /// The version this program needs.
    pub latest: i64,
    /// The lowest format level that may run on the applied steps; `None` for an empty database.
    pub min_format_level: Option<FormatLevel>,
    /// The lowest format level that may run once every step of this program is applied.
    pub latest_min_format_level: Option<FormatLevel>,
}

/// A row of the version table: version and checksum.
pub(crate) type AppliedStep = (i64, String);

/// A row of the level table: version and minimum format level.
pub(crate) type StepLevel = (i64, i64);

macro_rules! migrations {
    ($dialect:literal: $($version:literal $name:literal $level:ident),* $(,)?) => {
        &[$(Migration {
            version: $version,
            name: $name,
            min_format_level: FormatLevel::$level,
            sql: include_str!(concat!("../../migrations/", $dialect, "/", $name, ".sql")),
        }),*]
    };
}

/// SQLite, the main file.
pub(crate) const SQLITE: &[Migration] = migrations!("sqlite":
    1 "0001_shards_and_runs" V1,
    2 "0002_history" V1,
    3 "0003_task_queues" V1,
    4 "0004_directory" V1,
    5 "0005_audit" V2,
    6 "0006_records" V3,
    7 "0007_runs_by_namespace" V3,
    8 "0008_task_spill" V3,
    9 "0009_backlog_order" V3,
);

/// SQLite, the visibility file.
pub(crate) const SQLITE_VISIBILITY: &[Migration] = migrations!("sqlite-visibility":
    1 "0001_visibility" V1,
    2 "0002_complete_shards" V2,
    3 "0003_removals" V2,
    4 "0004_typed_search_attributes" V2,
    5 "0005_attribute_indexes" V2,
    6 "0006_starts" V2,
);

/// PostgreSQL.
pub(crate) const POSTGRES: &[Migration] = migrations!("postgres":
    1 "0001_shards_and_runs" V1,
    2 "0002_history" V1,
    3 "0003_task_queues" V1,
    4 "0004_directory" V1,
    5 "0005_visibility" V1,
    6 "0006_commit_batch" V1,
    7 "0007_removals" V2,
    8 "0008_typed_search_attributes" V2,
    9 "0009_attribute_indexes" V2,
    10 "0010_audit" V2,
    11 "0011_starts" V2,
    12 "0012_records" V3,
    13 "0013_runs_by_namespace" V3,
    14 "0014_task_spill" V3,
    15 "0015_keyed_commits" V3,
    16 "0016_backlog_order" V3,
    17 "0017_bounded_trims" V3,
    18 "0018_single_fence" V3,
);

/// MySQL. It has no transactional DDL, so every statement of a step must be repeatable.
pub(crate) const MYSQL: &[Migration] = migrations!("mysql":
    1 "0001_store" V4,
    2 "0002_visibility" V4,
    3 "0003_runs_by_namespace" V4,
    4 "0004_task_spill" V4,
    5 "0005_backlog_order" V4,
);

/// The version table and the level table, the same text for all databases. The levels have a table
/// of their own so that the version table stays as earlier releases created it.
pub(crate) const VERSION_TABLE: &str = "CREATE TABLE IF NOT EXISTS schema_version (
    version BIGINT NOT NULL PRIMARY KEY,
    name TEXT NOT NULL,
    checksum TEXT NOT NULL
);
CREATE TABLE IF NOT EXISTS schema_version_level (
    version BIGINT NOT NULL PRIMARY KEY,
    min_format_level BIGINT NOT NULL
)";

/// Reads the version table.
pub(crate) const APPLIED: &str = "SELECT version, checksum FROM schema_version ORDER BY version";

/// Notes a step.
pub(crate) const NOTE: &str =
    "INSERT INTO schema_version (version, name, checksum) VALUES ($1, $2, $3)";

/// Reads the level table. It exists in every database that has a step newer than this program.
pub(crate) const LEVELS: &str = "SELECT version, min_format_level FROM schema_version_level";

/// Records a step's level.
pub(crate) const RECORD_LEVEL: &str =
    "INSERT INTO schema_version_level (version, min_format_level) VALUES ($1, $2)
     ON CONFLICT (version) DO UPDATE SET min_format_level = excluded.min_format_level";

/// The tables that identify Temporal Server's main database, and its visibility database.
const TEMPORAL_TABLES: [&[&str]; 2] = [
    &["executions", "current_executions"],
    &["executions_visibility"],
];

/// A table that Meridian's main schema has had since its first release, and Temporal's does not have.
const OWN_TABLE: &str = "history_branch";

/// Fails if the database with these tables is one of Temporal Server.
pub(crate) fn refuse_temporal(database: &str, tables: &[String]) -> Result<(), StoreError> {
    let has = |table: &str| tables.iter().any(|name| name == table);
    let has_all = |names: &[&str]| names.iter().copied().all(has);
    // Meridian can share a database with other programs, so their tables matter only until it has
    // its own.
    if has(OWN_TABLE) || !TEMPORAL_TABLES.into_iter().any(has_all) {
        return Ok(());
    }
    Err(StoreError::Invalid(format!(
        "{database} is a database of Temporal Server, which Meridian cannot use. Nothing in it was \
         changed. Give Meridian an empty database, and move the workflows with `meridian migrate`"
    )))
}

/// The full create scripts (dialect, text), for people and for the test that compares them with the steps.
pub const fn latest() -> [(&'static str, &'static str); 3] {
    [
        ("sqlite", include_str!("../../migrations/sqlite/latest.sql")),
        (
            "sqlite-visibility",
            include_str!("../../migrations/sqlite-visibility/latest.sql"),
        ),
        (
            "postgres",
            include_str!("../../migrations/postgres/latest.sql"),
        ),
    ]
}

impl SchemaStatus {
    /// Fails if a step is pending, and names the command that applies it.
    pub(crate) fn require_latest(&self) -> Result<(), StoreError> {
        if self.version < self.latest {
            let command = if self.version == 0 {
                "setup"
            } else {
                "upgrade"
            };
            return Err(StoreError::Invalid(format!(
                "the schema of {} is at version {}, this server needs {}: run `meridian schema {command}` first",
                self.database, self.version, self.latest
            )));
        }
        Ok(())
    }
}

impl Migration {
    /// FNV-1a over the text: it need only notice an edit, not resist an attacker.
    pub(crate) fn checksum(&self) -> String {
        let fold = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        format!(
            "{:016x}",
            self.sql.bytes().fold(0xcbf2_9ce4_8422_2325, fold)
        )
    }
}

/// Returns the steps that are not applied yet.
///
/// `levels` is needed only if `applied` is longer than `known`.
///
/// # Errors
///
/// Fails if an applied step differs from this program's, or is newer and excludes this program.
pub(crate) fn pending<'a>(
    database: &str,
    known: &'a [Migration],
    applied: &[AppliedStep],
    levels: &[StepLevel],
) -> Result<&'a [Migration], StoreError> {
    for (step, (version, checksum)) in known.iter().zip(applied) {
        if step.version != *version || step.checksum() != *checksum {
            return Err(StoreError::Invalid(format!(
                "schema step {version} of {database} differs from this binary's step {}: an \
                 applied migration was edited. Use the binary that created this database",
                step.name
            )));
        }
    }
    let supported = i64::from(FormatLevel::LATEST.get());
    for (version, _) in applied.iter().skip(known.len()) {
        let needed = match levels.iter().find(|(step, _)| step == version) {
            Some((_, needed)) if *needed <= supported => continue,
            Some((_, needed)) => format!("format level {needed}"),
            None => "an unknown format level".to_owned(),
        };
        return Err(StoreError::Invalid(format!(
            "the schema of {database} is newer than this binary supports: step {version} needs \
             {needed}, and this binary supports levels up to {supported}. Run a newer release, or \
             restore a backup from before the upgrade"
        )));
    }
    Ok(known.get(applied.len()..).unwrap_or_default())
}

/// Describes a database that is at `version`.
pub(crate) fn status(
    database: String,
    known: &[Migration],
    version: i64,
    levels: &[StepLevel],
) -> SchemaStatus {
    let up_to = |version| {
        let steps = known.iter().filter(|step| step.version <= version);
        steps.map(|step| step.min_format_level).max()
    };
    let recorded = levels
        .iter()
        .filter_map(|(_, level)| FormatLevel::new(u32::try_from(*level).ok()?));
    let latest = known.last().map_or(0, |step| step.version);
    SchemaStatus {
        database,
        version,
        latest,
        min_format_level: up_to(version).max(recorded.max()),
        latest_min_format_level: up_to(latest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_applied() -> Vec<AppliedStep> {
        let row = |step: &Migration| (step.version, step.checksum());
        SQLITE.iter().map(row).collect()
    }

    #[test]
    fn edited_steps_are_rejected() {
        let mut applied = all_applied();
        assert_eq!(pending("x", SQLITE, &applied, &[]).expect("all").len(), 0);
        assert_eq!(
            pending("x", SQLITE, &applied[..1], &[]).expect("one").len(),
            SQLITE.len() - 1
        );
        applied[1].1 = "0".to_owned();
        let refusal = pending("x", SQLITE, &applied, &[]).expect_err("edited");
        assert!(refusal.to_string().contains("edited"), "{refusal}");
    }

    #[test]
    fn newer_steps_are_accepted_only_if_they_allow_this_level() {
        let mut applied = all_applied();
        applied.push((99, String::new()));
        let own = i64::from(FormatLevel::LATEST.get());
        let left = pending("x", SQLITE, &applied, &[(99, own)]).expect("allowed");
        assert!(left.is_empty());
        for levels in [&[(99, own + 1)][..], &[]] {
            let refusal = pending("x", SQLITE, &applied, levels).expect_err("excluded");
            assert!(refusal.to_string().contains("newer"), "{refusal}");
        }
    }

    /// Checked here, because the default build omits the Cassandra store and its tests.
    const CASSANDRA: &[Migration] = &[Migration {
        version: 1,
        name: "0001_store",
        sql: include_str!("../../migrations/cassandra/0001_store.cql"),
        min_format_level: FormatLevel::V4,
    }];

    #[test]
    fn released_steps_are_unchanged() {
        let released = include_str!("../../migrations/released.txt");
        let dialects = [
            ("sqlite", SQLITE),
            ("sqlite-visibility", SQLITE_VISIBILITY),
            ("postgres", POSTGRES),
            ("mysql", MYSQL),
            ("cassandra", CASSANDRA),
        ];
        for (dialect, steps) in dialects {
            let of_dialect = |line: &'static str| line.split_once(&format!(" {dialect} "));
            let lines: Vec<_> = released.lines().filter_map(of_dialect).collect();
            assert!(!lines.is_empty(), "no released step of {dialect}");
            for (index, (release, expected)) in lines.into_iter().enumerate() {
                let actual = steps.get(index).map(|step| {
                    format!(
                        "{} {} {}",
                        step.name,
                        step.checksum(),
                        step.min_format_level
                    )
                });
                assert_eq!(
                    actual.as_deref(),
                    Some(expected),
                    "a {dialect} migration of release {release} changed; add a new step instead"
                );
            }
        }
    }
}
