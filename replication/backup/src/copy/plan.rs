//! Resolves an operator's source and time to what a copy reads.

use std::time::Duration;

use cluster_archive::canonical_uri;
use namespaces::{CopySource, Namespace};
use proto_failover::meridian::backup::v1::{
    Base, CopyOptions, CopyProgress, CopyStep, GapCause, SegmentRange, SettingsReference, Source,
    Succession, source::Kind,
};
use proto_ids::Timestamp;
use proto_replication::meridian::replication::v1::{CopiedSettings, IncompleteRun};
use replication_backup_log::{
    Catalog, Gap, Objects, READ_AHEAD, Restorable,
    chain::{Chain, parts_until, segment_name},
    times,
};

use super::source::note_incomplete;
use crate::{
    cursor,
    deps::BackupDeps,
    error::{Error, Result},
    requests,
};

/// How long a restore waits for an idle backup to reach its time.
const IDLE_BACKUP_WITHIN: Duration = Duration::from_secs(8);

pub(crate) struct Plan {
    pub source: CopySource,
    pub time: Timestamp,
    pub settings: CopiedSettings,
    /// `None` if the source is a namespace.
    pub coverage: Option<Coverage>,
    /// The progress before anything is read.
    pub progress: CopyProgress,
}

/// The times that a backup has.
pub(crate) struct Coverage {
    pub restorable: Restorable,
    pub gaps: Vec<Gap>,
    /// The latest time of the chain that the copy reads.
    pub chain_end: Timestamp,
}

impl Plan {
    pub async fn resolve(
        deps: &BackupDeps,
        source: &Source,
        options: &CopyOptions,
    ) -> Result<Self> {
        let time = source.time.map(|time| times::from_wire(Some(time)));
        match &source.kind {
            Some(Kind::BackupUri(uri)) => Self::of_backup(deps, uri, time, options).await,
            Some(Kind::Namespace(name)) => {
                let namespace = deps.registry.resolve(&name.as_str().into()).await?;
                let namespace = namespace.filter(|namespace| !namespace.is_deleted());
                let missing =
                    || Error::Refused(format!("namespace {name} does not exist in this cluster"));
                Self::of_namespace(deps, &*namespace.ok_or_else(missing)?, time, options)
            }
            None => Err(Error::Refused("the request names no source".to_owned())),
        }
    }

    fn of_namespace(
        deps: &BackupDeps,
        namespace: &Namespace,
        time: Option<Timestamp>,
        options: &CopyOptions,
    ) -> Result<Self> {
        check_replica(deps, namespace, options)?;
        let now = deps.now();
        if let Some(time) = time.filter(|time| now < *time) {
            return Err(Error::Refused(format!(
                "{} is in the future; the cluster's time is {}",
                times::text(time),
                times::text(now)
            )));
        }
        let warning = "the runs that have been deleted or have expired since that time are missing, \
                       because no backup is read";
        Ok(Self {
            source: CopySource {
                namespace_id: namespace.id.clone(),
                name: namespace.name.clone(),
                backup_uri: None,
            },
            time: time.unwrap_or(now),
            settings: namespace.copied_settings(),
            coverage: None,
            progress: CopyProgress {
                warnings: Vec::from_iter(time.map(|_| warning.to_owned())),
                ..start_with(options)
            },
        })
    }

    async fn of_backup(
        deps: &BackupDeps,
        uri: &str,
        time: Option<Timestamp>,
        options: &CopyOptions,
    ) -> Result<Self> {
        let objects = deps.objects(uri)?;
        let (catalog, successions) = read_catalog(deps, &objects, uri, time).await?;
        let mut warnings = catalog.damage.clone();
        if let (Some(cause), false) = (warnings.first(), options.skip_damaged) {
            return Err(Error::Damaged(format!(
                "{cause}. It is a manifest, so every run of its period is affected. Put an intact \
                 copy back, or pass --skip-damaged to use the backup's other periods"
            )));
        }
        let restorable = catalog.restorable().ok_or_else(|| {
            Error::Refused(if catalog.chains().is_empty() {
                format!("there is no backup at {uri}; `meridian namespace backup list` finds those below it")
            } else {
                format!("the backup at {uri} does not have all runs yet")
            })
        })?;
        let time = time.unwrap_or(restorable.latest);
        let (chain, base) = catalog.select(time).ok_or_else(|| {
            let advice = if time < restorable.earliest {
                "That is before its first base, or older than its retention"
            } else {
                "If the backup is still running, it reaches a time within a minute"
            };
            Error::Refused(format!(
                "the backup can restore the times from {} to {}, but not {}. {advice}",
                times::text(restorable.earliest),
                times::text(restorable.latest),
                times::text(time)
            ))
        })?;
        let base_end = times::from_wire(base.end_time);
        let settings = read_settings(&objects, chain, base, time, &mut warnings).await?;
        let until = time.max(base_end).plus(READ_AHEAD);
        let mut progress = CopyProgress {
            segments: Some(SegmentRange {
                chain_id: chain.chain_id.clone(),
                parts: parts_until(chain, until),
                first_segment: base.first_segment,
                next_segment: base.first_segment,
                until: times::to_wire(until),
            }),
            warnings,
            ..start_with(options)
        };
        if chain.is_partial {
            note_incomplete(&mut progress, vec![unknown_runs(chain)]);
        }
        for succession in &successions {
            note_other_writer(&mut progress, succession, chain, time);
        }
        let gaps = catalog.gaps();
        if time < base_end {
            let mut between = gaps.iter().filter(|gap| gap.cause == GapCause::NewChain);
            let gap = between.find(|gap| gap.before == base_end);
            let runs = runs_deleted_in_gap(gap.map(|gap| gap.after), base_end);
            note_incomplete(&mut progress, vec![runs]);
        }
        Ok(Self {
            source: CopySource {
                namespace_id: chain.namespace_id.as_str().into(),
                name: chain.namespace.as_str().into(),
                backup_uri: Some(canonical_uri(uri)),
            },
            time,
            settings,
            coverage: Some(Coverage {
                restorable,
                gaps,
                chain_end: catalog.end_of(chain),
            }),
            progress,
        })
    }
}

/// Returns the backup, and the periods in which it has a database that is not, or no longer, the one
/// in production.
async fn read_catalog(
    deps: &BackupDeps,
    objects: &Objects,
    uri: &str,
    time: Option<Timestamp>,
) -> Result<(Catalog, Vec<Succession>)> {
    let (mut catalog, uri) = (Catalog::read(objects).await?, canonical_uri(uri));
    let mut successions = catalog.manifest.successions.clone();
    let original = (catalog.chains().last())
        .and_then(|chain| deps.registry.by_id(&chain.namespace_id.as_str().into()))
        .filter(|original| requests::uri_of(original).as_ref() == Some(&uri));
    let Some(original) = original else {
        return Ok((catalog, successions));
    };
    let latest = catalog.restorable().map(|range| range.latest);
    if requests::status(deps, &original).await?.needs_successor {
        let cursor = cursor::load(deps, &original.id, &uri).await?.value;
        let period = cursor::other_writers_period(&catalog, &cursor, &original, Timestamp::MAX);
        successions.extend(period);
    } else if let Some(time) = time.filter(|time| latest < Some(*time) && *time <= deps.now())
        && catalog.manifest.is_idle
    {
        // If this fails, the refusal names the times that the backup has.
        let reached = requests::reach(deps, objects, &original, time, IDLE_BACKUP_WITHIN);
        catalog = reached.await.unwrap_or(catalog);
    }
    Ok((catalog, successions))
}

/// A restore never takes one of two databases without saying so.
fn note_other_writer(
    progress: &mut CopyProgress,
    succession: &Succession,
    chain: &Chain,
    time: Timestamp,
) {
    let after = times::from_wire(succession.after_time);
    let before = times::from_wire(succession.before_time);
    if time <= after || before <= times::from_wire(chain.start_time).max(time) {
        return;
    }
    let cause = format!(
        "from {} on, this part of the backup was written by another database of cluster {} than \
         the one that {}",
        times::text(after.max(times::from_wire(chain.start_time))),
        succession.cluster,
        match before {
            Timestamp::MAX => "this cluster runs on",
            _ => "an operator has since declared its successor",
        }
    );
    if succession.is_concurrent {
        let runs = IncompleteRun {
            cause: format!("{cause}. Both were running, and only the writer's runs are restored"),
            ..IncompleteRun::default()
        };
        note_incomplete(progress, vec![runs]);
    } else {
        progress.warnings.push(cause);
    }
}

fn start_with(options: &CopyOptions) -> CopyProgress {
    CopyProgress {
        options: Some(*options),
        step: CopyStep::Import.into(),
        ..CopyProgress::default()
    }
}

/// Stands for the runs that are missing from a partial chain.
fn unknown_runs(chain: &Chain) -> IncompleteRun {
    IncompleteRun {
        cause: format!(
            "cluster {} wrote this part of the backup, from {} on, while it may not have had all \
             runs. An earlier or a later time may have them",
            chain.cluster,
            times::text(times::from_wire(chain.start_time))
        ),
        ..IncompleteRun::default()
    }
}

/// Stands for the runs that a chain's first base could no longer read.
fn runs_deleted_in_gap(last_before: Option<Timestamp>, base_end: Timestamp) -> IncompleteRun {
    let mut cause = format!(
        "that time is in a gap of the backup, such as after a change of the active cluster. The \
         runs that were deleted before {} may be missing, as may writes that were never replicated",
        times::text(base_end)
    );
    if let Some(time) = last_before {
        cause += &format!(". The last time before the gap is {}", times::text(time));
    }
    IncompleteRun {
        cause,
        ..IncompleteRun::default()
    }
}

/// Fails unless this cluster's replica suits the copy.
fn check_replica(deps: &BackupDeps, namespace: &Namespace, options: &CopyOptions) -> Result<()> {
    let (name, here) = (&namespace.name, deps.clusters.current_name());
    let is_active = namespace.is_active_in(&here);
    let cause = if !namespace.lives_in(&here) || namespace.is_partial() || namespace.is_filling() {
        format!("cluster {here} does not have all runs of namespace {name}")
    } else if let Some(rehearsal) = &options.rehearsal {
        if !is_active || !namespace.is_replicated() || rehearsal.in_active_cluster {
            return Ok(());
        }
        let standbys = namespace
            .clusters
            .iter()
            .filter(|cluster| **cluster != here);
        format!(
            "{here} is the active cluster of namespace {name}. Point --address at a standby ({}), \
             or pass --in-active-cluster",
            Vec::from_iter(standbys.map(|cluster| cluster.as_str())).join(", ")
        )
    } else if is_active {
        return Ok(());
    } else {
        format!(
            "{here} is a standby of namespace {name}, and may be missing recent writes. Point \
             --address at {}, or restore from a backup",
            namespace.active_cluster
        )
    };
    Err(Error::Refused(cause))
}

/// Returns the settings that were last stored before `time`, or else the nearest intact ones.
async fn read_settings(
    objects: &Objects,
    chain: &Chain,
    base: &Base,
    time: Timestamp,
    warnings: &mut Vec<String>,
) -> Result<CopiedSettings> {
    let stored = chain
        .settings
        .iter()
        .filter(|s| base.first_segment <= s.segment);
    let (before, after): (Vec<&SettingsReference>, Vec<&SettingsReference>) =
        stored.partition(|s| times::from_wire(s.time) <= time);
    let read = async |segment| {
        let name = segment_name(&chain.chain_id, &chain.parts, segment);
        let name = name.ok_or_else(|| Error::Damaged(format!("segment {segment} is missing")))?;
        Ok::<_, Error>(objects.segment(&name).await?.settings.unwrap_or_default())
    };
    let mut damage = None;
    for reference in before.iter().rev().chain(&after) {
        let mut settings = match read(reference.segment).await {
            Err(Error::Damaged(cause)) => {
                damage.get_or_insert(cause);
                continue;
            }
            settings => settings?,
        };
        warnings.extend(damage.map(|cause| format!("the settings are from another time: {cause}")));
        // Runs may have used a search attribute that was added just before `time`.
        if let Some(next) = after.first()
            && let Ok(later) = read(next.segment).await
        {
            add_search_attributes(&mut settings, later);
        }
        return Ok(settings);
    }
    Err(Error::Damaged(format!(
        "{}. It has the namespace's settings, so every run is affected; put an intact copy back, or \
         choose another time",
        damage.unwrap_or_else(|| "the segment with the settings is missing".to_owned())
    )))
}

fn add_search_attributes(settings: &mut CopiedSettings, later: CopiedSettings) {
    let aliases = &mut settings
        .config
        .get_or_insert_default()
        .custom_search_attribute_aliases;
    for (field, name) in later
        .config
        .unwrap_or_default()
        .custom_search_attribute_aliases
    {
        if !aliases.values().any(|known| *known == name) {
            aliases.entry(field).or_insert(name);
        }
    }
}
