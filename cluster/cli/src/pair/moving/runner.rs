//! Performs the steps of a move until it ends, or only time or the operator can continue it.

mod copies;
mod dry_run;
mod steps;

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use namespaces_keys::Setting;
use proto_failover::meridian::failover::v1::GetAutomaticFailoverRequest;
use proto_ids::{FormatLevel, ShardId};
use proto_replication::temporal::server::api::adminservice::v1::DescribeClusterRequest;

use self::{
    copies::Gap,
    steps::{Round, StepRunner},
};
use super::{
    options::MoveArgs,
    reading::{ClusterView, Member, Reading},
    report::{MoveReport, MoveState},
    route::Route,
};
use crate::{
    output,
    pair::waiting::{Waiting, is_temporary, retry},
};

/// Enough for a gateway to restart, or for a stream to open.
const OBSTACLE_WAIT: Duration = Duration::from_secs(30);
/// Each attempt pauses the application's writes.
const ROLLBACKS_MAX: usize = 3;
const STREAMS_MAX: i64 = 16_384;

pub(super) struct Runner<'a> {
    args: &'a MoveArgs,
    members: Vec<Member>,
    /// The clusters of the forward direction.
    to: Vec<String>,
    manages_connections: bool,
}

impl<'a> Runner<'a> {
    pub fn new(args: &'a MoveArgs, members: Vec<Member>, to: Vec<String>) -> Self {
        Self {
            args,
            members,
            to,
            manages_connections: false,
        }
    }

    /// Lets it connect the two groups of clusters, and disconnect them in the end.
    pub fn managing_connections(self) -> Self {
        Self {
            manages_connections: true,
            ..self
        }
    }

    /// Waits for the active cluster, unless this is a dry run.
    pub async fn first_route(&self) -> anyhow::Result<Route> {
        let limit = if self.args.dry_run {
            Duration::ZERO
        } else {
            self.args.timeout
        };
        retry(limit, async || self.route().await).await
    }

    /// Fails if the targets can never take the namespace, so that no copy is made in vain.
    pub async fn check_targets(&self, route: &Route) -> anyhow::Result<()> {
        let name = &route.namespace.name;
        for source in route.listed_sources() {
            require_level(route.reading.require(source)?).await?;
        }
        for target in route.wanted.targets() {
            let target = route.reading.require(target)?;
            require_level(target).await?;
            ensure!(
                target.namespace.is_none() || target.copy_of(&route.namespace).is_some(),
                "{} has another namespace named {name}, and the two cannot be merged; delete that one first",
                target.name
            );
            if matches!(route.namespace.automatic, Setting::On(_)) {
                require_witness(target, name).await?;
            }
        }
        for (at, peer) in route.links() {
            check_compatible(route.reading.require(at)?, route.reading.require(peer)?)?;
            ensure!(
                self.manages_connections || !route.is_missing_link(at, peer),
                "{at} is not connected to {peer}; see docs/guides/connect-by-hand.md"
            );
        }
        Ok(())
    }

    pub async fn run(&self, first: Route, report: &mut MoveReport) -> anyhow::Result<()> {
        if self.args.dry_run {
            return dry_run::describe(&first, self.args, report).await;
        }
        let mut waiting = Waiting::start();
        let (mut route, mut fewest_missing, mut rollbacks) = (Ok(first), i64::MAX, 0);
        let mut last_progress = String::new();
        loop {
            let may_wait = !waiting.has_lasted(self.args.timeout);
            let is_patient = may_wait && !waiting.has_lasted(OBSTACLE_WAIT);
            match self.round(route, report).await {
                Ok(Round::Changed(action)) if report.actions.last() != Some(&action) => {
                    tell!("done: {action}");
                    report.actions.push(action);
                    waiting = Waiting::start();
                }
                // A frontend can return the old record for a moment after another one changed it.
                Ok(Round::Changed(_)) if may_wait => waiting.pause([]).await,
                Ok(Round::Changed(action)) => {
                    bail!(
                        "the cluster accepted the request to {action}, but does not show the result"
                    )
                }
                Ok(Round::Copying(progress)) if progress != last_progress => {
                    tell!("copying: {progress}");
                    (last_progress, waiting) = (progress, Waiting::start());
                    waiting.pause([]).await;
                }
                Ok(Round::CatchingUp(Gap { missing, text })) if missing < fewest_missing => {
                    tell!("catching up: {text}");
                    (fewest_missing, waiting) = (missing, Waiting::start());
                    waiting.pause([]).await;
                }
                Ok(Round::Copying(text) | Round::CatchingUp(Gap { text, .. })) => {
                    ensure!(may_wait, "the copy makes no progress: {text}");
                    waiting.pause([text]).await;
                }
                Ok(Round::Blocked) if is_patient => {
                    let obstacles = std::mem::take(&mut report.obstacles);
                    waiting
                        .pause(obstacles.into_iter().map(|it| it.detail))
                        .await;
                }
                Ok(Round::RolledBack(cause)) if rollbacks + 1 < ROLLBACKS_MAX && may_wait => {
                    rollbacks += 1;
                    waiting
                        .pause([format!("the switchover was rolled back: {cause}")])
                        .await;
                }
                Ok(Round::RolledBack(cause)) => {
                    report.warnings.push(cause);
                    report.state = MoveState::RolledBack;
                    return Ok(());
                }
                Ok(Round::Blocked | Round::Ended) => return Ok(()),
                Err(error) if may_wait && is_temporary(&error) => {
                    waiting.pause([output::explain(&error)]).await;
                }
                Err(error) => return Err(error),
            }
            route = self.route().await;
        }
    }

    async fn round(
        &self,
        route: anyhow::Result<Route>,
        report: &mut MoveReport,
    ) -> anyhow::Result<Round> {
        let route = route?;
        report.active = Some(route.namespace.active.clone());
        report.clusters = Some(route.namespace.clusters.clone());
        let runner = StepRunner {
            args: self.args,
            connected: self.manages_connections.then_some(&self.members[..]),
            route: &route,
            report,
        };
        Box::pin(runner.perform(route.state().next_step())).await
    }

    async fn route(&self) -> anyhow::Result<Route> {
        let reading = Reading::take(&self.members, &self.args.namespace).await;
        Route::of(reading, self.args, &self.to)
    }
}

async fn require_level(cluster: &ClusterView) -> anyhow::Result<()> {
    let mut admin = cluster.server.admin();
    let described = admin
        .describe_cluster(DescribeClusterRequest::default())
        .await;
    let described = described.context(cluster.server.cannot("describe the cluster"))?;
    ensure!(
        Some(FormatLevel::V7) <= FormatLevel::new(described.get_ref().format_level),
        "a move needs Meridian 0.7.0 or later on every host of {}",
        cluster.name
    );
    Ok(())
}

async fn require_witness(cluster: &ClusterView, namespace: &str) -> anyhow::Result<()> {
    let mut client = cluster.server.failover();
    let report = client
        .get_automatic_failover(GetAutomaticFailoverRequest::default())
        .await;
    let report = report.context(
        cluster
            .server
            .cannot("read the state of automatic failover"),
    )?;
    ensure!(
        !report.get_ref().witness_address.is_empty(),
        "{namespace} has automatic failover, but {} has no witness. Add one, or turn automatic failover off",
        cluster.name
    );
    Ok(())
}

fn check_compatible(one: &ClusterView, other: &ClusterView) -> anyhow::Result<()> {
    let names = format!("{} and {}", one.name, other.name);
    let (one, other) = (&one.own, &other.own);
    ensure!(
        one.initial_failover_version != other.initial_failover_version,
        "{names} have the same initial failover version; see docs/guides/maintain-a-pair.md#renumber-a-pair"
    );
    ensure!(
        one.failover_version_increment == other.failover_version_increment,
        "{names} differ in their failover version increment, so they cannot be connected"
    );
    ensure!(
        ShardId::pairs(one.history_shard_count, other.history_shard_count) <= STREAMS_MAX,
        "the shard counts of {names} need a common multiple of at most {STREAMS_MAX}"
    );
    Ok(())
}
