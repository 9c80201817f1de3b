//! This database's position in a backup's log, and how it compares with the log's head.

use std::time::Duration;

use namespaces::{BACKUP_CURSOR_COLLECTION, Namespace};
use proto_failover::meridian::backup::v1::{BackupCursor, Succession};
use proto_ids::{FailoverVersion, NamespaceId, Timestamp};
use replication_backup_log::{
    Catalog,
    admission::{Appended, Head, Position, Token},
    chain::Chain,
    times,
};

use crate::{deps::BackupDeps, error::Result, record::Record};

/// A writer that has appended within this time may still be running.
pub(crate) const RUNNING_WITHIN: Duration = Duration::from_secs(75);
/// A backup can return to this many former URIs without a declaration.
const FORMER_TOKENS_MAX: usize = 16;

/// Loads the cursor for the backup at `uri`, which must be canonical.
pub(crate) async fn load(
    deps: &BackupDeps,
    id: &NamespaceId,
    uri: &str,
) -> Result<Record<BackupCursor>> {
    let mut record = Record::<BackupCursor>::load(deps, BACKUP_CURSOR_COLLECTION, id).await?;
    if record.value.uri != uri {
        let mut former_tokens = tokens(&record.value);
        former_tokens.truncate(FORMER_TOKENS_MAX);
        record.value = BackupCursor {
            uri: uri.to_owned(),
            former_tokens,
            ..BackupCursor::default()
        };
    }
    Ok(record)
}

/// Returns the position of a database whose namespace has this failover version.
pub(crate) fn position(cursor: &BackupCursor, version: FailoverVersion) -> Position {
    let sighting = (cursor.first_sighting).filter(|it| it.failover_version == version.get());
    Position {
        appended: cursor.appended.as_ref().map(|own| Appended {
            number: own.number,
            version: own.failover_version.into(),
        }),
        tokens: tokens(cursor).into_iter().map(Token).collect(),
        first_seen: sighting.map(|it| Token(it.token)),
    }
}

/// Returns `None` if the backup has no chain.
pub(crate) fn head(catalog: &Catalog, cursor: &BackupCursor) -> Option<Head> {
    let (manifest, chain) = (&catalog.manifest, catalog.chains().last()?);
    let mut head = Head {
        number: manifest.number,
        token: Token(manifest.token),
        version: chain.failover_version.into(),
        released_to: manifest.released_to_version.map(FailoverVersion::new),
        has_lost_witness: manifest.has_lost_witness,
        last_succession: manifest.last_succession,
        is_older_release: catalog.has_older_writer,
    };
    let own_number = cursor.appended.as_ref().map_or(0, |own| own.number);
    if catalog.has_older_writer {
        head.token = Token(latest_activity(chain).nanos().cast_unsigned());
    } else if manifest.number.max(own_number) < catalog.newest_number {
        // A damaged manifest follows, which any database may have written.
        head.number = catalog.newest_number;
        head.token = Token(catalog.newest_number);
    }
    Some(head)
}

/// Returns the latest time at which the chain's writer is known to have been running.
pub(crate) fn latest_activity(chain: &Chain) -> Timestamp {
    times::from_wire(chain.complete_time).max(times::from_wire(chain.start_time))
}

/// The same for the backup's last writer.
pub(crate) fn last_written(catalog: &Catalog) -> Timestamp {
    let chain = catalog.chains().last().map(latest_activity);
    times::from_wire(catalog.manifest.write_time).max(chain.unwrap_or_default())
}

/// Whether this database is the last writer of the backup at `uri`, which must be canonical.
pub(crate) async fn is_last_writer(
    deps: &BackupDeps,
    catalog: &Catalog,
    uri: &str,
) -> Result<bool> {
    let here = deps.clusters.current_name();
    let Some(chain) = (catalog.chains().last()).filter(|it| it.cluster == here.as_str()) else {
        return Ok(false);
    };
    let cursor = load(deps, &chain.namespace_id.as_str().into(), uri)
        .await?
        .value;
    let manifest = &catalog.manifest;
    // The writer may have appended again since `catalog` was read.
    let is_ahead = (cursor.appended.as_ref()).is_some_and(|own| manifest.number < own.number);
    Ok(catalog.has_older_writer || is_ahead || tokens(&cursor).contains(&manifest.token))
}

/// Returns when the namespace first moved on from a failover version, if its history has that.
pub(crate) fn end_of_version(namespace: &Namespace, version: i64) -> Option<Timestamp> {
    let history = namespace.failover_history.iter();
    let later = history.filter(|(_, later)| version < later.get());
    later.map(|(time, _)| *time).min()
}

/// Describes the period up to `now` in which the backup has another database's runs instead of
/// this one's. This database must not be the writer.
pub(crate) fn other_writers_period(
    catalog: &Catalog,
    cursor: &BackupCursor,
    namespace: &Namespace,
    now: Timestamp,
) -> Option<Succession> {
    let (head, chain) = (head(catalog, cursor)?, catalog.chains().last()?);
    let first_seen = position(cursor, namespace.failover_version).first_seen;
    let in_step_until = times::from_wire(cursor.needed_time);
    let moved = end_of_version(namespace, chain.failover_version);
    // A restored database raises the version after it has fallen behind.
    let moved = moved.filter(|_| chain.cluster != namespace.active_cluster.as_str());
    Some(Succession {
        after_time: times::to_wire(moved.unwrap_or(in_step_until)),
        before_time: times::to_wire(now),
        cluster: chain.cluster.clone(),
        is_concurrent: first_seen.is_some_and(|seen| seen != head.token),
    })
}

fn tokens(cursor: &BackupCursor) -> Vec<u64> {
    let appended = cursor.appended.iter().map(|own| &own.token);
    let all = appended.chain(&cursor.intents).chain(&cursor.former_tokens);
    all.copied().collect()
}
