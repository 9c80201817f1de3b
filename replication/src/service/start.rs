//! Builds the replication services of a history host and starts their background tasks.

use std::{sync::Arc, time::Duration};

use cluster_rpc::ReplicationClient;
use cluster_runtime::TaskKind;
use cluster_shard::Executors;

use super::{HostDeps, ReplicationHost, aside, held, pace, standing, stores::Stores};
use crate::{
    apply::{
        Applier, ApplyDeps, InheritedTaskExecutor, LedgerExecutor, ReapplyExecutor, RepairLimiter,
    },
    metrics::{Sending, Sent},
    sender::{Senders, UnsentRows},
};

/// How often the standing of other clusters is counted.
const COUNT_EVERY: Duration = Duration::from_secs(5);

/// How often expired replaced copies are deleted.
const EXPIRE_EVERY: Duration = Duration::from_secs(600);

impl ReplicationHost {
    /// The services over the shards of this process.
    pub fn new(mut deps: HostDeps) -> Arc<Self> {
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
        let tasks = deps.tasks.clone();
        tasks.count_restarts(&deps.metrics);
        let meters = Sent::new(&deps.metrics);
        let host = Arc::new(Self {
            deps,
            applier,
            senders,
            aside,
            stores: Stores::default(),
            sent_again: pace::Pace::new(),
        });
        let counted = host.clone();
        tasks.spawn_restarting(TaskKind::Background, "replication-standing", move || {
            let (counted, meters) = (counted.clone(), meters.clone());
            async move {
                loop {
                    tokio::time::sleep(COUNT_EVERY).await;
                    standing::count(&counted, &meters).await;
                }
            }
        });
        let (tried, meters) = (host.clone(), Sending::new(&host.deps.metrics));
        tasks.spawn_restarting(TaskKind::Background, "replication-set-aside", move || {
            aside::keep_trying(tried.clone(), meters.clone())
        });
        let flushing = host.applier.clone();
        tasks.spawn_restarting(TaskKind::Background, "deposed-buffers", move || {
            flushing.clone().flush_deposed_forever()
        });
        let releasing = host.clone();
        tasks.spawn_restarting(TaskKind::Background, "held-task-release", move || {
            held::release_forever(releasing.clone())
        });
        let expiring = host.clone();
        tasks.spawn_restarting(TaskKind::Background, "replaced-copy-expiry", move || {
            expiring.clone().expire_replaced_copies()
        });
        host
    }

    /// Runs on every history host: there are usually no copies, and a deletion can be repeated.
    async fn expire_replaced_copies(self: Arc<Self>) {
        loop {
            tokio::time::sleep(EXPIRE_EVERY).await;
            let expired = self.deps.replaced.expire(&self.deps.registry, self.now());
            if let Err(error) = expired.await {
                tracing::info!(%error, "cannot delete expired replaced copies; will retry");
            }
        }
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
