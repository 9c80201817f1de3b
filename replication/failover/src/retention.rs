//! Deletes the records of failovers after `system.failoverRecordRetention`.
//!
//! A failover's coverage goes first and its operation last, so that an interrupted pass neither
//! leaves a complete ledger without its entries nor loses track of them.

use std::time::Duration;

use cluster_jobs::{Job, Jobs, Next, Run};
use cluster_runtime::{Settings, SharedClock};
use namespaces::Registry;
use proto_failover::meridian::failover::v1::{
    Disposition, LedgerCoverage, LedgerEntry, Operation, Outcome, PlanState,
};
use proto_ids::{NamespaceId, Timestamp};
use proto_messages::time;
use replication_peer::ledger::LedgerStore;
use tokio::time::Instant;

use crate::{
    error::FailoverError, ledger::coverage::is_closed, operation::log::OperationLog,
    plan::store::PlanStore, settings::RECORD_RETENTION,
};

const SETTING_INTERVAL: Duration = Duration::from_secs(5);
const PASS_INTERVAL_MAX: Duration = Duration::from_secs(3_600);
const PAGE: usize = 50;

#[derive(Clone)]
pub(crate) struct RetentionDeps {
    pub operations: OperationLog,
    pub ledger: LedgerStore,
    pub plans: PlanStore,
    pub registry: Registry,
    pub settings: Settings,
    pub clock: SharedClock,
}

struct Retention {
    deps: RetentionDeps,
    last_pass: Option<Instant>,
}

/// One pass over all records.
struct Pass<'a> {
    deps: &'a RetentionDeps,
    now: Timestamp,
    retention: Duration,
}

pub(crate) fn start(deps: RetentionDeps, jobs: &Jobs) {
    jobs.spawn(move || Retention {
        deps: deps.clone(),
        last_pass: None,
    });
}

impl Job for Retention {
    const NAME: &'static str = "failover-retention";
    const RING_KEY: Option<&'static str> = Some("failover-retention");

    fn first_run(&self) -> Next {
        Next::After(SETTING_INTERVAL)
    }

    async fn run(&mut self, run: &Run) -> Next {
        // The job runs more often than its passes, so that a shorter retention applies promptly.
        let retention = self.deps.settings.get(&RECORD_RETENTION);
        let interval = (retention / 10).min(PASS_INTERVAL_MAX);
        if retention.is_zero() || self.last_pass.is_some_and(|at| at.elapsed() < interval) {
            run.skipped();
            return Next::After(SETTING_INTERVAL);
        }
        self.last_pass = Some(Instant::now());
        let pass = Pass {
            deps: &self.deps,
            now: Timestamp::from_nanos(self.deps.clock.now_nanos()),
            retention,
        };
        if let Err(error) = pass.run().await {
            tracing::warn!(%error, "cannot delete the expired records of failovers");
            run.failed(error);
        }
        Next::After(SETTING_INTERVAL)
    }
}

impl Pass<'_> {
    async fn run(&self) -> Result<(), FailoverError> {
        let store = &self.deps.operations.store;
        let mut next = store.namespace_after(None).await?;
        while let Some(id) = next {
            self.expire_namespace(&id).await?;
            next = store.namespace_after(Some(&id)).await?;
        }
        self.expire_plans().await
    }

    /// A record without a time never expires.
    fn is_old(&self, time: Option<Timestamp>) -> bool {
        time.is_some_and(|time| self.retention < self.now.since(time))
    }

    async fn expire_namespace(&self, id: &str) -> Result<(), FailoverError> {
        let log = &self.deps.operations;
        let namespace = self.deps.registry.by_id(&id.into());
        let last_forced = namespace.map(|namespace| namespace.rewind_version.get());
        // An incomplete ledger may still get entries, so its age counts from its completion.
        let is_kept = |coverage: &LedgerCoverage| {
            let closed = coverage.close_time.or(coverage.failover_time);
            !(is_closed(coverage) && self.is_old(closed.as_ref().map(time::from_proto)))
        };
        let (kept, expired): (Vec<_>, Vec<_>) =
            log.coverage.list(id).await?.into_iter().partition(is_kept);
        for coverage in &expired {
            // Without a marker, the last forced failover would look unrecorded.
            let is_last = last_forced == Some(coverage.failover_version);
            log.coverage.expire(coverage, is_last).await?;
        }
        let is_expired = |operation: &Operation| {
            operation.outcome() != Outcome::Running
                && self.is_old(operation.update_time.as_ref().map(time::from_proto))
                && kept
                    .iter()
                    .all(|c| c.failover_version != operation.failover_version)
        };
        let (mut after, mut old, mut needed) = (None, Vec::new(), Vec::new());
        loop {
            let page = log.store.list(id, after.as_deref(), PAGE).await?;
            after = page.get(PAGE - 1).map(|last| last.id.clone());
            for operation in page {
                match is_expired(&operation) {
                    true => old.push(Operation {
                        preflight: None,
                        ..operation
                    }),
                    false => needed.push(operation.source_version..operation.failover_version),
                }
            }
            if after.is_none() {
                break;
            }
        }
        let Some(end) = old.iter().map(|operation| operation.failover_version).max() else {
            return Ok(());
        };
        let is_entry_expired = |entry: &LedgerEntry| {
            entry.version < end
                && entry.disposition() != Disposition::Pending
                && !needed
                    .iter()
                    .any(|versions| versions.contains(&entry.version))
        };
        self.deps
            .ledger
            .delete_where(&NamespaceId::new(id), is_entry_expired)
            .await?;
        for operation in &old {
            log.store.expire(operation).await?;
        }
        Ok(())
    }

    async fn expire_plans(&self) -> Result<(), FailoverError> {
        let mut after = String::new();
        loop {
            let page = self.deps.plans.list(&after, PAGE).await?;
            for plan in &page {
                let has_ended = matches!(plan.state(), PlanState::Done | PlanState::Aborted)
                    && plan.counts.is_none_or(|counts| counts.moving == 0);
                let ended = plan.end_time.or(plan.create_time);
                if has_ended && self.is_old(ended.as_ref().map(time::from_proto)) {
                    self.deps.plans.delete(plan).await?;
                }
            }
            match page.get(PAGE - 1) {
                Some(last) => after.clone_from(&last.name),
                None => return Ok(()),
            }
        }
    }
}
