//! Builds the replication services of a history host and starts their background jobs.

use std::{sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run};
use cluster_rpc::ReplicationClient;
use cluster_runtime::SharedClock;
use cluster_shard::Executors;
use namespaces::Registry;
use proto_ids::Timestamp;
use replication_peer::replaced::ReplacedCopies;

use super::{HostDeps, ReplicationHost, aside, held, pace, standing, stores::Stores};
use crate::{
    apply::{
        Applier, ApplyDeps, DeposedBuffers, InheritedTaskExecutor, LedgerExecutor, ReapplyExecutor,
        RepairLimiter,
    },
    metrics::{Sending, Sent},
    sender::{Senders, UnsentRows},
};

/// How often the standing of other clusters is counted.
const COUNT_EVERY: Duration = Duration::from_secs(5);

/// How often expired replaced copies are deleted.
const EXPIRE_EVERY: Duration = Duration::from_secs(600);

#[derive(Clone)]
struct ProgressMetrics {
    host: Arc<ReplicationHost>,
    meters: Sent,
}

/// Runs on every history host: there are usually no copies, and a deletion can be repeated.
#[derive(Clone)]
struct ReplacedCopyExpiry {
    copies: ReplacedCopies,
    registry: Registry,
    clock: SharedClock,
}

impl ReplicationHost {
    /// The services over the shards of this process.
    pub fn new(mut deps: HostDeps, jobs: &Jobs) -> Arc<Self> {
        deps.shards = deps.shards.unconfirmed();
        let applier = Applier::new(ApplyDeps {
            shards: deps.shards.clone(),
            registry: deps.registry.clone(),
            clusters: deps.clusters.clone(),
            remotes: deps.remotes.clone(),
            refresher: deps.refresher.clone(),
            clock: deps.clock.clone(),
            audit: deps.audit.clone(),
            replaced: deps.replaced.clone(),
            ledger: deps.ledger.clone(),
            dropped_fields: deps.dropped_fields.clone(),
            repairs: Arc::new(RepairLimiter::new(&deps.metrics)),
        });
        let senders = Senders::new(
            deps.clock.clone(),
            deps.settings.clone(),
            deps.clusters.clone(),
            &deps.metrics,
            &deps.tasks,
        );
        let own = deps.clusters.current_name();
        let aside = UnsentRows::new(deps.dead_letters.clone(), own, deps.clock.clone());
        deps.tasks.count_restarts(&deps.metrics);
        let host = Arc::new(Self {
            confirmed_lists: crate::confirmed_list::ConfirmedLists::new(deps.registry.clone()),
            deps,
            applier,
            senders,
            aside,
            stores: Stores::default(),
            sent_again: pace::Pace::new(),
        });
        host.start_jobs(jobs);
        host
    }

    fn start_jobs(self: &Arc<Self>, jobs: &Jobs) {
        let deps = &self.deps;
        let progress = ProgressMetrics {
            host: self.clone(),
            meters: Sent::new(&deps.metrics),
        };
        jobs.spawn(move || progress.clone());
        let unsent = aside::UnsentRetry {
            host: self.clone(),
            meters: Sending::new(&deps.metrics),
        };
        jobs.spawn(move || unsent.clone());
        let applier = self.applier.clone();
        jobs.spawn(move || DeposedBuffers {
            applier: applier.clone(),
        });
        let host = self.clone();
        jobs.spawn(move || held::HeldTaskRelease::new(host.clone()));
        let expiry = ReplacedCopyExpiry {
            copies: deps.replaced.clone(),
            registry: deps.registry.clone(),
            clock: deps.clock.clone(),
        };
        jobs.spawn(move || expiry.clone());
    }

    /// Adds the executors of the tasks that reapply losing events and record them in the ledger.
    pub fn extend_executors(&self, executors: Executors, shards: ReplicationClient) -> Executors {
        let applier = || self.applier.clone();
        let timer = Arc::new(InheritedTaskExecutor::new(applier(), executors.timer));
        let timer = Arc::new(ReapplyExecutor::new(applier(), timer));
        Executors {
            transfer: Arc::new(InheritedTaskExecutor::new(applier(), executors.transfer)),
            timer: Arc::new(LedgerExecutor::new(applier(), timer, shards)),
        }
    }
}

impl Job for ProgressMetrics {
    const NAME: &'static str = "replication-standing";

    fn first_run(&self) -> Next {
        Next::After(COUNT_EVERY)
    }

    async fn run(&mut self, _: &Run) -> Next {
        standing::count(&self.host, &self.meters).await;
        Next::After(COUNT_EVERY)
    }
}

impl Job for ReplacedCopyExpiry {
    const NAME: &'static str = "replaced-copy-expiry";

    fn first_run(&self) -> Next {
        Next::After(EXPIRE_EVERY)
    }

    async fn run(&mut self, run: &Run) -> Next {
        let now = Timestamp::from_nanos(self.clock.now_nanos());
        if let Err(error) = self.copies.expire(&self.registry, now).await {
            run.failed(error);
        }
        Next::After(EXPIRE_EVERY)
    }
}
