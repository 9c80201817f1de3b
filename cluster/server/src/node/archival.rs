//! Builds the configured archives, and reports those that fail.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use cluster_archive::{
    ArchiveError, Archives, Backlog, FileModes, Gcs, Kind, ObjectStore, Policy, Providers, S3,
};
use cluster_history::Archiver;
use cluster_runtime::{Env, TaskKind, Tasks};
use cluster_shard::Shards;
use namespaces::{Archival, Registry};
use parking_lot::Mutex;
use proto_failover::meridian::failover::v1::{CheckResult, ServingState, Severity};
use proto_ids::NamespaceId;
use replication_failover::{ArchivalFailures, Finding, TargetCheck};
use schema_http::{AwsVariables, WebClient};
use schema_store::StoreError;
use tokio::{sync::watch, time::Instant};

use super::context::NodeContext;
use crate::config::{ArchiveConfig, DatastoreConfig, NodeConfig};

const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const PREFLIGHT_TIMEOUT: Duration = Duration::from_secs(1);
const STATUS_INTERVAL: Duration = Duration::from_secs(5);

/// Warnings travel in response headers, which are small.
const WARNINGS_MAX: usize = 5;

/// Calls no storage: an outage of an archive must not keep a host from starting.
pub(super) fn open(config: &NodeConfig, web: &WebClient) -> Archives {
    let files = config.datastores().filter_map(|datastore| match datastore {
        DatastoreConfig::Sqlite { path } => Some(path.clone()),
        _ => None,
    });
    let files: Vec<_> = files.collect();
    Archives {
        history: policy(&config.archival.history, &files, web),
        visibility: policy(&config.archival.visibility, &files, web),
    }
}

/// Describes the providers that cannot be built, such as one with an unusable credentials file.
pub(crate) fn provider_problems(config: &NodeConfig) -> Vec<String> {
    let archives = open(config, &WebClient::new(Env::system().network));
    let mut problems = Vec::new();
    for (kind, policy) in [
        (Kind::History, &archives.history),
        (Kind::Visibility, &archives.visibility),
    ] {
        let Providers { file, s3, gcs } = policy.providers.clone();
        let errors = [
            ("filestore", file.and_then(Result::err)),
            ("s3store", s3.and_then(Result::err)),
            ("gstorage", gcs.and_then(Result::err)),
        ];
        problems.extend(errors.into_iter().filter_map(|(key, error)| {
            Some(format!(
                "archival.{kind}.provider.{key} cannot be used: {}",
                error?
            ))
        }));
    }
    problems
}

fn policy(config: &ArchiveConfig, server_files: &[PathBuf], web: &WebClient) -> Policy {
    let client = || web.clone().for_store(CALL_TIMEOUT);
    let file = config.providers.filestore.as_ref().map(|store| {
        Ok(FileModes {
            file: mode(store.file_mode.as_deref().unwrap_or("0640"))?,
            directory: mode(store.dir_mode.as_deref().unwrap_or("0750"))?,
        })
    });
    let s3 = config.providers.s3store.as_ref().map(|store| {
        let store = S3::new(
            client(),
            &AwsVariables::of_process(),
            &store.region,
            store.endpoint.as_deref(),
            store.s3_force_path_style,
        )?;
        Ok(Arc::new(store) as Arc<dyn ObjectStore>)
    });
    let gcs = config.providers.gstorage.as_ref().map(|store| {
        let store = Gcs::new(
            client(),
            store.credentials_path.as_deref(),
            store.endpoint.as_deref(),
        )?;
        Ok(Arc::new(store) as Arc<dyn ObjectStore>)
    });
    Policy {
        is_enabled: config.is_enabled,
        is_readable: config.is_readable,
        is_default: config.is_default,
        default_uri: config.default_uri.clone(),
        allowed_roots: config.allowed_roots.clone(),
        server_files: server_files.to_vec(),
        providers: Providers { file, s3, gcs },
    }
}

fn mode(text: &str) -> Result<u32, ArchiveError> {
    let bits = u32::from_str_radix(text.trim_start_matches("0o"), 8)
        .ok()
        .filter(|bits| *bits <= 0o7777);
    bits.ok_or_else(|| {
        ArchiveError::Invalid(format!(
            "filestore: `{text}` is not an octal mode, such as 0640"
        ))
    })
}

impl NodeContext {
    pub(super) fn start_archiver(&self, shards: &Shards, tasks: &Tasks) -> Archiver {
        let backlog = Backlog::new(self.store.record.clone());
        Archiver::start(
            self.archives.clone(),
            backlog,
            self.registry.clone(),
            shards.clone(),
            self.settings.clone(),
            &self.metrics,
            tasks,
        )
    }

    /// The preflight check that this cluster can archive a namespace. It writes to the archive.
    pub(super) fn archive_check(&self) -> TargetCheck {
        let archives = self.archives.clone();
        let known = Arc::new(Mutex::new(BTreeMap::<NamespaceId, Checked>::new()));
        Box::new(move |namespace, age_max| {
            let (archives, known) = (archives.current(), known.clone());
            Box::pin(async move {
                if !cluster_archive::is_requested(&namespace.archival) {
                    return None;
                }
                if let Some(last) = known.lock().get(&namespace.id)
                    && last.settings == namespace.archival
                    && last.at.elapsed() < age_max
                {
                    return Some(last.result.clone());
                }
                let finding = check_archive(&archives, &namespace.archival).await;
                let result = finding.into_result("archive", Severity::Warning);
                let checked = Checked {
                    at: Instant::now(),
                    settings: namespace.archival.clone(),
                    result: result.clone(),
                };
                known.lock().insert(namespace.id.clone(), checked);
                Some(result)
            })
        })
    }

    /// Follows the backlog, and exports its state as that of the service `archival`.
    pub(super) fn watch_archival(&self, tasks: &Tasks) -> ArchivalFailures {
        let (sender, receiver) = watch::channel(BTreeMap::new());
        let backlog = Backlog::new(self.store.record.clone());
        let (registry, metrics) = (self.registry.clone(), self.metrics.clone());
        tasks.spawn(TaskKind::Background, "archival-status", async move {
            cluster_archive::until_in_use(&registry).await;
            loop {
                if let Ok(found) = failures(&backlog, &registry).await {
                    let state = match found.is_empty() {
                        true => ServingState::Serving,
                        false => ServingState::Degraded,
                    };
                    cluster_probe::export_state(&metrics, "archival", state);
                    sender.send_replace(found);
                }
                tokio::time::sleep(STATUS_INTERVAL).await;
            }
        });
        receiver
    }
}

/// The last result of the check for a namespace.
struct Checked {
    at: Instant,
    settings: Archival,
    result: CheckResult,
}

async fn check_archive(archives: &Archives, settings: &Archival) -> Finding {
    const REMEDY: &str =
        "Check the target's `archival` configuration and its access to the archive";
    match tokio::time::timeout(PREFLIGHT_TIMEOUT, archives.check(settings)).await {
        Ok(Ok(())) => Finding::pass("the target can write to the archive"),
        Ok(Err(error)) => Finding::fail(error.to_string(), REMEDY),
        Err(_) => Finding::unknown("the archive did not respond in time", REMEDY),
    }
}

async fn failures(
    backlog: &Backlog,
    registry: &Registry,
) -> Result<BTreeMap<NamespaceId, String>, StoreError> {
    let mut found = BTreeMap::new();
    for id in backlog.namespaces().await? {
        if let Some((namespace, (run, error))) =
            registry.by_id(&id).zip(backlog.first_failure(&id).await?)
        {
            let cause = format!(
                "archival of namespace {:.100} is failing, so its runs stay in the database (run {}): {error:.400}",
                namespace.name.as_str(),
                run.run_id
            );
            found.insert(id, cause);
        }
    }
    Ok(found)
}

/// Returns the status lines for the first namespaces whose archive fails.
pub(super) fn warnings(failures: &ArchivalFailures) -> Vec<String> {
    let failures = failures.borrow();
    let mut lines = Vec::from_iter(failures.values().take(WARNINGS_MAX).cloned());
    if WARNINGS_MAX < failures.len() {
        let more = failures.len() - WARNINGS_MAX;
        lines.push(format!("archival is failing in {more} more namespaces"));
    }
    lines
}
