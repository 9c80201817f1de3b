//! Creates and upgrades the tables of a keyspace.

use std::sync::Arc;

use proto_ids::FormatLevel;
use schema_store::StoreError;

use crate::{options::Options, safety, session::Session};

/// The migrations in order, each with the lowest format level that may run on it.
const STEPS: &[(&str, FormatLevel)] = &[(
    include_str!("../../migrations/cassandra/0001_store.cql"),
    FormatLevel::V4,
)];

/// The applied migrations. They share a partition, so that one replica set has them all.
const STEPS_TABLE: &str = "CREATE TABLE IF NOT EXISTS {keyspace}.schema_steps (
    part int, version bigint, min_format_level bigint, PRIMARY KEY (part, version))";

/// A connection to a cluster whose settings are safe. The keyspace may be empty.
pub struct Keyspace {
    session: Session,
}

/// The version of a keyspace's schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaStatus {
    /// The last applied migration; 0 for an empty keyspace.
    pub version: i64,
    /// The version that this binary needs.
    pub latest: i64,
    /// The lowest format level that may run on the applied migrations.
    pub min_format_level: Option<FormatLevel>,
    /// The lowest format level that may run on this binary's migrations.
    pub latest_min_format_level: Option<FormatLevel>,
}

impl Keyspace {
    /// Connects and checks the settings. Writes nothing.
    ///
    /// # Errors
    ///
    /// `Invalid` for a rejected login, an unsafe setting, a keyspace of Temporal Server, or a
    /// missing keyspace that [`Self::upgrade`] may not create.
    pub async fn connect(options: Options) -> Result<Self, StoreError> {
        let session = Session::connect(options).await?;
        safety::check_nodes(&session).await?;
        let exists = safety::check_keyspace(&session).await?;
        let keyspace = Self { session };
        let problem = if !exists && keyspace.session.options.replication_factor.is_none() {
            "does not exist; create it, or set replicationFactor and run `meridian schema setup`"
        } else if keyspace.has_table("executions").await? {
            "has the tables of Temporal Server, which Meridian cannot use; choose another keyspace, \
             and move the workflows with `meridian migrate`"
        } else {
            return Ok(keyspace);
        };
        let name = keyspace.name();
        Err(StoreError::Invalid(format!("keyspace {name} {problem}")))
    }

    /// Reads the schema version. Fails if a newer release has upgraded it beyond this binary.
    pub async fn status(&self) -> Result<SchemaStatus, StoreError> {
        let name = self.name();
        let mut applied: Vec<(i64, i64)> = Vec::new();
        if self.has_table("schema_steps").await? {
            let cql = format!("SELECT version, min_format_level FROM \"{name}\".schema_steps");
            applied = self.session.query(cql + " WHERE part = 0").await?;
        }
        let supported = i64::from(FormatLevel::LATEST.get());
        let needed = applied.iter().map(|(_, level)| *level).max().unwrap_or(0);
        if supported < needed {
            return Err(StoreError::Invalid(format!(
                "the schema of keyspace {name} is newer than this binary supports: it needs format \
                 level {needed}, and this binary supports levels up to {supported}. Run a newer \
                 release, or restore a backup from before the upgrade"
            )));
        }
        Ok(SchemaStatus {
            version: applied.last().map_or(0, |(version, _)| *version),
            latest: STEPS.len() as i64,
            min_format_level: u32::try_from(needed).ok().and_then(FormatLevel::new),
            latest_min_format_level: STEPS.iter().map(|(_, level)| *level).max(),
        })
    }

    /// Applies the missing migrations. An interrupted call can be repeated, but two calls must not
    /// run concurrently: Cassandra does not serialize schema changes.
    pub async fn upgrade(&self) -> Result<(), StoreError> {
        let applied = self.status().await?.version;
        self.create().await?;
        for (version, (script, level)) in (1..).zip(STEPS).filter(|(step, _)| applied < *step) {
            self.run(STEPS_TABLE).await?;
            self.run(script).await?;
            self.run(&format!(
                "INSERT INTO {{keyspace}}.schema_steps (part, version, min_format_level)
                 VALUES (0, {version}, {})",
                level.get()
            ))
            .await?;
        }
        Ok(())
    }

    pub(crate) async fn require_latest(&self) -> Result<(), StoreError> {
        let SchemaStatus {
            version, latest, ..
        } = self.status().await?;
        if latest <= version {
            return Ok(());
        }
        let command = if version == 0 { "setup" } else { "upgrade" };
        Err(StoreError::Invalid(format!(
            "the schema of keyspace {} is at version {version}, this server needs {latest}: run \
             `meridian schema {command}` first",
            self.name()
        )))
    }

    pub(crate) fn into_session(self) -> Arc<Session> {
        Arc::new(self.session)
    }

    async fn create(&self) -> Result<(), StoreError> {
        let options = &self.session.options;
        let Some(replicas) = options.replication_factor else {
            return Ok(());
        };
        // Creating a keyspace needs a permission even if it exists.
        if safety::check_keyspace(&self.session).await? {
            return Ok(());
        }
        let datacenter = options.datacenter.as_deref();
        let place = datacenter.map_or("replication_factor".into(), |dc| dc.replace('\'', "''"));
        let cql = format!(
            "CREATE KEYSPACE IF NOT EXISTS \"{}\"
             WITH replication = {{'class': 'NetworkTopologyStrategy', '{place}': {replicas}}}",
            self.name()
        );
        self.session.execute(cql).await
    }

    async fn run(&self, script: &str) -> Result<(), StoreError> {
        let script = script.replace("{keyspace}", &format!("\"{}\"", self.name()));
        for statement in script.split(';').filter(|text| !text.trim().is_empty()) {
            self.session.execute(statement.to_owned()).await?;
        }
        Ok(())
    }

    async fn has_table(&self, table: &str) -> Result<bool, StoreError> {
        let found: Vec<(String,)> = (self.session)
            .query(format!(
                "SELECT table_name FROM system_schema.tables
                 WHERE keyspace_name = '{}' AND table_name = '{table}'",
                self.name()
            ))
            .await?;
        Ok(!found.is_empty())
    }

    fn name(&self) -> &str {
        &self.session.options.keyspace
    }
}
