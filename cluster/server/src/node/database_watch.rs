//! Withdraws a host that cannot use the database while another host can. It still gossips, so it
//! would otherwise keep its shards, task queues and jobs.
//!
//! If the database is down for all hosts, none withdraws: moving shards would only lose their caches.

use std::{sync::Arc, time::Duration};

use cluster_membership::{Cause, Member, Membership, Role, Withdrawal};
use cluster_rpc::HistoryClient;
use cluster_runtime::{Beat, TaskKind, Tasks};
use cluster_shard::Shards;
use futures::future::join_all;
use proto_messages::time;
use schema_store::{StoreError, cluster::ClusterStore};
use tokio::time::{Instant, sleep, timeout};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After this long without a success, a host compares itself with the others.
const SUSPECT_AFTER: Duration = Duration::from_secs(2);
/// Another host works if its last commit is this recent.
const RECENT: Duration = Duration::from_secs(1);
/// The number of other hosts that are asked.
const COMPARED_HOSTS: usize = 3;
/// How long the database must work before the host rejoins. A host without shards cannot test its
/// commits, so this doubles whenever it has to withdraw again soon.
const PROBATION_MIN: Duration = Duration::from_secs(10);
const PROBATION_MAX: Duration = Duration::from_secs(320);
const REASON: &str = "this host cannot use the database, but other hosts can; check its connection";

#[derive(Clone)]
pub(super) struct DatabaseWatch {
    pub membership: Membership,
    pub history: HistoryClient,
    pub store: Arc<dyn ClusterStore>,
    /// `None` unless this is a history host.
    pub shards: Option<Shards>,
}

impl DatabaseWatch {
    pub fn start(self, tasks: &Tasks) {
        let beat = tasks.beat();
        tasks.spawn_restarting(TaskKind::Background, "database-watch", move || {
            self.clone().run(beat)
        });
    }

    async fn run(self, beat: Beat) {
        let mut probation = PROBATION_MIN;
        loop {
            self.membership.rejoin(Cause::Database);
            let rejoined = Instant::now();
            let roles = self.until_lost(beat).await;
            if PROBATION_MAX < rejoined.elapsed() {
                probation = PROBATION_MIN;
            }
            self.withdraw(&roles).await;
            self.until_recovered(&roles, probation).await;
            probation = (probation * 2).min(PROBATION_MAX);
        }
    }

    /// Returns the roles that other hosts can take.
    async fn until_lost(&self, beat: Beat) -> Vec<Role> {
        let mut worked_at = Instant::now();
        let mut others_worked = false;
        loop {
            if others_worked {
                // A shorter pause could count one commit of another host twice.
                sleep(CHECK_INTERVAL).await;
            } else {
                beat.sleep(CHECK_INTERVAL).await;
            }
            let roles = self.replaceable_roles();
            if roles.is_empty() {
                worked_at = Instant::now();
            } else if let Some(at) = self.last_success().await {
                worked_at = at;
            }
            // With a database that is slow for all, some other host has always just committed. So
            // the others must work in two checks, during which this host has had no success.
            let lost_for = worked_at.elapsed();
            let others_work = SUSPECT_AFTER <= lost_for && self.another_host_commits().await;
            if others_worked && others_work {
                return roles;
            }
            others_worked = others_work;
        }
    }

    async fn withdraw(&self, roles: &[Role]) {
        let withdrawal = Withdrawal {
            roles: roles.to_vec(),
            reason: REASON.to_owned(),
        };
        self.membership.withdraw(Cause::Database, withdrawal);
        if let Some(shards) = &self.shards {
            // Otherwise the host would try to acquire the shards again.
            self.membership.until_withdrawn().await;
            shards.abandon("this host cannot use the database");
        }
    }

    /// Also returns if one of the roles has no host left, because this one may be better than none.
    async fn until_recovered(&self, roles: &[Role], probation: Duration) {
        let mut failed_at = Instant::now();
        let is_replaced = |role: &Role| !self.membership.ring(*role).is_empty();
        while failed_at.elapsed() < probation && roles.iter().all(is_replaced) {
            sleep(CHECK_INTERVAL).await;
            if !self.store_responds().await {
                failed_at = Instant::now();
            }
        }
    }

    fn replaceable_roles(&self) -> Vec<Role> {
        let has_other_host = |role: &Role| {
            let ring = self.membership.ring(*role);
            ring.members().any(|member| !self.membership.is_me(member))
        };
        let own = self.membership.me().roles.iter().map(|(role, _)| *role);
        own.filter(has_other_host).collect()
    }

    /// A history host is judged by its commits, which continue when its reads wait behind a full pool.
    async fn last_success(&self) -> Option<Instant> {
        if self.shards.is_some() {
            let age = self.commit_age(self.membership.me()).await?;
            Instant::now().checked_sub(age)
        } else {
            self.store_responds().await.then(Instant::now)
        }
    }

    async fn another_host_commits(&self) -> bool {
        let ring = self.membership.ring(Role::History);
        let others = ring
            .members()
            .filter(|member| !self.membership.is_me(member));
        let ages = Vec::from_iter(
            others
                .take(COMPARED_HOSTS)
                .map(|member| self.commit_age(member)),
        );
        join_all(ages)
            .await
            .into_iter()
            .flatten()
            .any(|age| age < RECENT)
    }

    async fn commit_age(&self, member: &Member) -> Option<Duration> {
        let response = timeout(CHECK_INTERVAL, self.history.probe_host(member))
            .await
            .ok()?
            .ok()?;
        Some(time::duration_from_proto(response.work_age.as_ref()))
    }

    async fn store_responds(&self) -> bool {
        let checked = timeout(SUSPECT_AFTER, self.store.cluster_check_health()).await;
        matches!(checked, Ok(Ok(()) | Err(StoreError::Conflict(_))))
    }
}
