//! Whatever the server accepts can be read, dispatched, replicated and archived, and whatever it
//! refuses gets a clear client error.
//!
//! A seed determines the requests. `MERIDIAN_ACCEPTED_SEEDS=3,4,5` replaces the fixed seeds, and
//! `MERIDIAN_ACCEPTED_ONLY=start_timer` runs one scenario with the same requests.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use anyhow::Result;
use cluster_server::{
    config::{ArchiveConfig, NodeConfig, RedirectionPolicy},
    is_dead_letters,
};
use futures::{StreamExt, stream};
use proto_ids::RunKey;
use proto_messages::temporal::api::{operatorservice::v1 as operator, workflowservice::v1 as api};
use serde_json::json;

use super::{
    case::{Case, HANDLED, message, request, send, task_queue},
    dice::Dice,
    scenario::{self, ATTRIBUTES, UNHANDLED},
    stored::{self, eventually},
};
use crate::cluster::{Cluster, register, settings, start_with_worker, stop, until, within};

const SEEDS: &str = "1,2,3,4,5,6,7";
const CONCURRENT_CASES: usize = 12;

/// What one scenario did with one seed.
struct Report {
    seed: u64,
    scenario: String,
    /// The start of its workflow ids.
    id: String,
    changes: Vec<String>,
    is_accepted: bool,
    faults: Vec<String>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_accepted_works() {
    let chosen = std::env::var("MERIDIAN_ACCEPTED_SEEDS").ok();
    let only = std::env::var("MERIDIAN_ACCEPTED_ONLY").ok();
    let mut cases = Vec::new();
    for seed in chosen.as_deref().unwrap_or(SEEDS).split(',') {
        let seed: u64 = seed.parse().expect("a seed is a number");
        let names = scenario::names().into_iter().enumerate();
        let names = names.filter(|(_, name)| only.as_ref().is_none_or(|only| only == name));
        cases.extend(names.map(|(index, name)| (seed, index, name)));
    }
    assert!(!cases.is_empty(), "no scenario has this name");
    let folder = tempfile::tempdir().unwrap();
    let (west, east) = archiving_pair(folder.path()).await;
    let reports = stream::iter(cases)
        .map(|(seed, index, name)| Box::pin(run_case(&west, seed, index, name)))
        .buffer_unordered(CONCURRENT_CASES);
    let mut reports: Vec<_> = tokio::select! {
        reports = reports.collect() => reports,
        never = handle_nexus_tasks(&west) => match never {},
    };
    let mut faults = Vec::new();
    for (run, fault) in check_runs(&west, &east).await {
        let owns = |report: &&mut Report| run.workflow_id.as_str().starts_with(&report.id);
        match reports.iter_mut().find(owns) {
            Some(report) => report.faults.push(fault),
            None => faults.push(format!("{run}: {fault}")),
        }
    }
    for cluster in [&west, &east] {
        let queues = cluster.store.queue.queue_list("").await.unwrap();
        let dead = queues
            .iter()
            .filter(|q| is_dead_letters(&q.name) && 0 < q.len);
        faults.extend(
            dead.map(|queue| format!("{} has dead letters in {}", cluster.name, queue.name)),
        );
    }
    faults.extend(reports.iter().filter_map(Report::failure));
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
    if chosen.is_none() && only.is_none() {
        assert_enough_is_accepted(&reports);
    }
    stop([west, east]).await;
}

impl Report {
    fn failure(&self) -> Option<String> {
        let fault = self.faults.first()?;
        Some(format!(
            "MERIDIAN_ACCEPTED_SEEDS={} MERIDIAN_ACCEPTED_ONLY={}: {fault:.600}\n    {}",
            self.seed,
            self.scenario,
            self.changes.join("\n    ")
        ))
    }
}

/// Without this, a server that refuses everything would pass.
fn assert_enough_is_accepted(reports: &[Report]) {
    let mut counts = BTreeMap::<_, usize>::new();
    for report in reports {
        *counts.entry(&report.scenario).or_default() += usize::from(report.is_accepted);
    }
    let percent = 100 * counts.values().sum::<usize>() / reports.len();
    println!("{percent}% of {} were accepted: {counts:?}", reports.len());
    assert!(counts.values().all(|count| 0 < *count), "{counts:?}");
    assert!((50..95).contains(&percent), "{percent}% were accepted");
}

async fn run_case(cluster: &Cluster, seed: u64, index: usize, scenario: String) -> Report {
    let mut case = Case {
        cluster,
        id: format!("case-{seed}-{index}-"),
        dice: Dice::new(seed << 8 | index as u64),
        changes: Vec::new(),
    };
    let accepted = case.run(&scenario).await;
    let is_accepted = matches!(accepted, Ok(true));
    let errors = [accepted.err(), case.dispatch_and_terminate().await.err()];
    let faults = errors.iter().flatten().map(|error| format!("{error:#}"));
    Report {
        seed,
        scenario,
        id: case.id,
        changes: case.changes,
        is_accepted,
        faults: faults.collect(),
    }
}

/// Returns the faults of all runs.
async fn check_runs(west: &Cluster, east: &Cluster) -> Vec<(RunKey, String)> {
    let (mut faults, mut runs) = (Vec::new(), stored::runs(west).await);
    for run in &runs {
        // A child may have started after its case ended.
        let _ = stored::terminate(west, run.workflow_id.as_str()).await;
    }
    faults.extend(
        remove_unlisted(&mut runs, "the list has the run", async || {
            stored::listed(west).await
        })
        .await,
    );
    faults.extend(
        remove_unlisted(&mut runs, "the standby closes the run", async || {
            stored::listed(east).await
        })
        .await,
    );
    faults.extend(
        remove_unlisted(&mut runs, "the run is archived", async || {
            stored::archived(west).await
        })
        .await,
    );
    let compared = stream::iter(runs).map(|run| async move {
        let error = stored::compare_copies(west, east, &run).await.err()?;
        Some((run, format!("{error:#}")))
    });
    let compared: Vec<_> = compared.buffer_unordered(CONCURRENT_CASES).collect().await;
    faults.extend(compared.into_iter().flatten());
    faults
}

/// Waits until a list has all runs. Removes and returns those that it never has.
async fn remove_unlisted(
    runs: &mut Vec<RunKey>,
    what: &str,
    list: impl AsyncFn() -> Result<BTreeSet<String>>,
) -> Vec<(RunKey, String)> {
    let mut ids = BTreeSet::new();
    let waited = eventually(what, async || {
        ids = list().await?;
        Ok(runs.iter().all(|run| ids.contains(run.run_id.as_str())))
    });
    let Err(error) = waited.await else {
        return Vec::new();
    };
    let missing = runs.extract_if(.., |run| !ids.contains(run.run_id.as_str()));
    missing.map(|run| (run, format!("{error:#}"))).collect()
}

async fn handle_nexus_tasks(cluster: &Cluster) -> std::convert::Infallible {
    let poll = api::PollNexusTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: task_queue(HANDLED),
        ..Default::default()
    };
    loop {
        let mut client = stored::client(cluster);
        let task = client.poll_nexus_task_queue(within(poll.clone(), 30_000));
        let token = task.await.unwrap().into_inner().task_token;
        let mut json = scenario::of_task(&token);
        json["response"] = json!({ "start_operation": { "sync_success": {} } });
        // The poll may be empty, or the operation may have timed out.
        let _ = send(cluster, &request("RespondNexusTaskCompleted", json)).await;
    }
}

/// Two clusters that replicate `orders`, and archive it in `folder`.
async fn archiving_pair(folder: &Path) -> (Cluster, Cluster) {
    let values = [
        ("history.workflowIdReuseMinimalInterval", "0s"),
        // Otherwise a busy test machine makes the servers shed calls.
        ("system.overloadDelay", "0s"),
        crate::time_skipping::SWITCH,
    ];
    let dynamic = settings(folder, &values);
    let archive = |name: &str| {
        let mut archive = ArchiveConfig {
            is_enabled: true,
            is_readable: true,
            default_uri: format!("file://{}", folder.join(name).display()),
            ..Default::default()
        };
        archive.providers.filestore = Some(Default::default());
        archive
    };
    let change = |config: &mut NodeConfig| {
        config.redirection = RedirectionPolicy::Noop;
        config.dynamic = dynamic.clone();
        config.archival.history = archive("history");
        config.archival.visibility = archive("visibility");
    };
    let west = start_with_worker("west", change).await;
    let east = start_with_worker("east", change).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    let types = ATTRIBUTES.map(|(name, kind, _)| (name, format!("INDEXED_VALUE_TYPE_{kind}")));
    let json = json!({ "namespace": "orders", "search_attributes": BTreeMap::from(types) });
    let attributes = message("operatorservice.v1.AddSearchAttributesRequest", json);
    let attributes: operator::AddSearchAttributesRequest = attributes.transcode_to().unwrap();
    west.operator()
        .add_search_attributes(attributes)
        .await
        .unwrap();
    for name in [HANDLED, UNHANDLED] {
        let target = json!({ "worker": { "namespace": "orders", "task_queue": name } });
        let json = json!({ "spec": { "name": name, "target": target } });
        let endpoint = message("operatorservice.v1.CreateNexusEndpointRequest", json);
        let endpoint: operator::CreateNexusEndpointRequest = endpoint.transcode_to().unwrap();
        west.operator()
            .create_nexus_endpoint(endpoint)
            .await
            .unwrap();
    }
    let enabled = "ARCHIVAL_STATE_ENABLED";
    let config = json!({ "history_archival_state": enabled, "visibility_archival_state": enabled });
    let update = request("UpdateNamespace", json!({ "config": config }));
    send(&west, &update).await.unwrap();
    for cluster in [&west, &east] {
        until("the namespace is archived", async || {
            let known = cluster.node.registry().by_name(&"orders".into());
            known.is_some_and(|known| cluster_archive::is_requested(&known.archival))
        })
        .await;
    }
    (west, east)
}
