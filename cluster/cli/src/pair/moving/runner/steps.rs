//! The steps of a move. Each is safe to repeat, and the server refuses one that a reading from before
//! another operator's change would make harmful.

use anyhow::{Context, bail};
use namespaces_keys::{Data, Move, MoveStage};
use proto_failover::meridian::failover::v1::{
    DropReplicaRequest, Operation, OperationKind, OperationStep, Outcome, StartOperationRequest,
};
use proto_messages::{
    temporal::api::{
        namespace::v1::UpdateNamespaceInfo, replication::v1::NamespaceReplicationConfig,
        workflowservice::v1::UpdateNamespaceRequest,
    },
    time,
};
use replication_failover_rules::RelocationStep;
use tonic::Code;

use super::copies::{self, Gap};
use crate::{
    grpc_error, namespaces,
    operations::follow::{self, StepShown},
    output,
    pair::{
        action::Change,
        moving::{
            obstacles::{self, Obstacle},
            options::MoveArgs,
            reading::Member,
            report::{MoveReport, MoveState},
            route::{Route, now},
        },
        waiting::{NotYet, limited, status},
    },
};

/// The result of one step.
pub(super) enum Round {
    Changed(String),
    /// The targets get their first copy, and this is its progress.
    Copying(String),
    CatchingUp(Gap),
    /// The report has the obstacles.
    Blocked,
    RolledBack(String),
    /// The report has the state.
    Ended,
}

pub(super) struct StepRunner<'a> {
    pub args: &'a MoveArgs,
    /// The clusters that the command connects and disconnects, if it does.
    pub connected: Option<&'a [Member]>,
    pub route: &'a Route,
    pub report: &'a mut MoveReport,
}

impl StepRunner<'_> {
    pub async fn perform(mut self, step: RelocationStep) -> anyhow::Result<Round> {
        let route = self.route;
        match step {
            RelocationStep::Connect => self.connect().await?,
            RelocationStep::Record => {
                if !route.lists_targets()
                    && self.is_blocked_by(obstacles::of_gateways(route).await?)
                {
                    return Ok(Round::Blocked);
                }
                self.record().await?;
            }
            RelocationStep::SwitchOver => return self.switch_over().await,
            RelocationStep::ChooseStandby => self.choose_standby().await?,
            RelocationStep::StartKeeping => {
                copies::require_protection(route).await?;
                let until = now().saturating_add_unsigned(route.wanted.keep.as_secs());
                self.store(MoveStage::Keeping(until), None).await?;
            }
            RelocationStep::Keep => {
                // The move may have been made days ago.
                copies::require_protection(route).await?;
                note_keeping(route, self.report);
                return Ok(Round::Ended);
            }
            RelocationStep::RemoveSources => {
                let mut found = obstacles::of_gateways(route).await?;
                found.extend(obstacles::of_direct_workers(route).await?);
                if self.is_blocked_by(found) {
                    return Ok(Round::Blocked);
                }
                self.remove_sources().await?;
            }
            RelocationStep::DropCopies => self.drop_copies().await?,
            RelocationStep::End => {
                copies::require_protection(route).await?;
                self.end().await?;
                self.report.state = MoveState::Finished;
                return Ok(Round::Ended);
            }
        }
        Ok(Round::Changed(summary(step, route)))
    }

    fn is_blocked_by(&mut self, found: Vec<Obstacle>) -> bool {
        self.report.add_obstacles(found, self.args);
        !self.report.obstacles.is_empty()
    }

    async fn connect(&self) -> anyhow::Result<()> {
        let route = self.route;
        for (at, peer) in route.links() {
            if !route.is_missing_link(at, peer) {
                continue;
            }
            let member = self
                .connected
                .into_iter()
                .flatten()
                .find(|it| it.name == peer);
            let member = member.with_context(|| {
                format!("{at} is not connected to {peer}; see docs/guides/connect-by-hand.md")
            })?;
            let view = route.reading.require(at)?;
            let change = Change::connect(peer, member.peer_address.clone(), view.peers.get(peer));
            limited(change.at(at).run(&view.server)).await?;
        }
        Ok(())
    }

    async fn record(&self) -> anyhow::Result<()> {
        let route = self.route;
        let state = route.state();
        let stage = if state.lists_targets && state.has_arrived {
            route.wanted.stage.clone()
        } else {
            MoveStage::Copying
        };
        let mut clusters = route.namespace.clusters.clone();
        let missing = (route.wanted.targets().iter()).filter(|name| !route.namespace.lists(name));
        for name in missing {
            if route
                .reading
                .require(name)?
                .is_deleting(&route.namespace)
                .await?
            {
                bail!(NotYet(format!("{name} is still deleting its earlier copy")));
            }
            clusters.push(name.clone());
        }
        self.store(stage, (!state.lists_targets).then_some(clusters))
            .await
    }

    async fn switch_over(&mut self) -> anyhow::Result<Round> {
        let route = self.route;
        if let Some(progress) = copies::unverified_targets(route).await? {
            return Ok(Round::Copying(progress));
        }
        if let Some(gap) = copies::gap_in_targets(route).await? {
            return Ok(Round::CatchingUp(gap));
        }
        let mut found = obstacles::of_gateways(route).await?;
        found.extend(obstacles::of_switchover(route).await?);
        if self.is_blocked_by(found) {
            return Ok(Round::Blocked);
        }
        if !self.args.accept.iter().any(|check| check == "backup") {
            copies::require_backup_followers(route).await?;
        }
        let target = &route.wanted.targets()[0];
        let request = StartOperationRequest {
            namespace: route.namespace.name.clone(),
            target_cluster: target.clone(),
            new_standby: route.standby_of(target).cloned().unwrap_or_default(),
            kind: OperationKind::Switchover.into(),
            reason: self.args.global.connect.reason.clone(),
            expected_active_cluster: route.namespace.active.clone(),
            max_pause: Some(time::duration_to_proto(self.args.max_pause)),
            ..Default::default()
        };
        let action = summary(RelocationStep::SwitchOver, route);
        let print = |_: &Operation, step: &OperationStep| tell!("{}", StepShown::from(step).line());
        let operation = follow::run(&route.active().server, &action, request, print).await?;
        let operation = operation.context("the active cluster cannot run a switchover")?;
        let cause = grpc_error::reword(&operation.detail);
        if let Some(pause) = operation.switchover.as_ref().and_then(|it| it.pause) {
            self.report.pause_ms = output::wire_millis(Some(&pause));
        }
        match operation.outcome() {
            // The next step waits until the target works.
            Outcome::Done | Outcome::Open => Ok(Round::Changed(action)),
            Outcome::RolledBack => Ok(Round::RolledBack(cause)),
            _ => bail!(NotYet(format!("the switchover was refused: {cause}"))),
        }
    }

    async fn choose_standby(&self) -> anyhow::Result<()> {
        let (namespace, active) = (&self.route.namespace, self.route.active());
        let standby = self.route.standby_of(&active.name);
        let change = Change::MakeSynchronous {
            namespace: namespace.name.clone(),
            standby: standby
                .context("a synchronous namespace needs two clusters")?
                .clone(),
        };
        limited(change.at(&active.name).run(&active.server)).await
    }

    /// A source that an operator has removed by hand was not compared, so it keeps its copy.
    async fn remove_sources(&mut self) -> anyhow::Result<()> {
        let (route, namespace) = (self.route, &self.route.namespace);
        copies::require_safe_targets(route).await?;
        let mut verified = match &route.wanted.stage {
            MoveStage::Freeing(earlier) => earlier.clone(),
            MoveStage::Copying | MoveStage::Keeping(_) => Vec::new(),
        };
        for source in route.listed_sources() {
            copies::require_nothing_left_in(route, source).await?;
            if !verified.contains(source) {
                verified.push(source.clone());
            }
        }
        let mut remaining = namespace.clusters.clone();
        remaining.retain(|name| !route.wanted.sources().contains(name));
        self.store(MoveStage::Freeing(verified), Some(remaining))
            .await
    }

    async fn drop_copies(&self) -> anyhow::Result<()> {
        let (route, namespace) = (self.route, &self.route.namespace);
        // The command may have been interrupted since the last comparison.
        copies::require_safe_targets(route).await?;
        for source in route.copies_to_drop() {
            let view = route.reading.require(source).with_context(|| {
                format!(
                    "cannot free {source}. If it is lost, remove it with `meridian cluster remove`"
                )
            })?;
            if view
                .copy_of(namespace)
                .is_some_and(|copy| copy.lists(source))
            {
                bail!(NotYet(format!(
                    "{source} has not learned that it has left {}",
                    namespace.name
                )));
            }
            let request = DropReplicaRequest {
                namespace: namespace.name.clone(),
                namespace_id: namespace.id.clone(),
            };
            let dropped = async {
                let response = view.server.failover().drop_replica(request).await;
                response.context(view.server.cannot("delete the copy"))
            };
            limited(dropped).await?;
        }
        Ok(())
    }

    async fn end(&mut self) -> anyhow::Result<()> {
        let (route, namespace) = (self.route, &self.route.namespace);
        let is_target = |name: &String| route.wanted.targets().contains(name);
        for view in route
            .reading
            .clusters
            .iter()
            .filter(|_| self.connected.is_some())
        {
            let is_across = |peer: &&Member| is_target(&peer.name) != is_target(&view.name);
            let others = self.connected.into_iter().flatten().filter(is_across);
            for peer in others.filter(|peer| view.peers.contains_key(&peer.name)) {
                let change = Change::Disconnect {
                    peer: peer.name.clone(),
                };
                match limited(change.at(&view.name).run(&view.server)).await {
                    // They share another namespace.
                    Err(error)
                        if status(&error)
                            .is_some_and(|it| it.code() == Code::FailedPrecondition) => {}
                    result => result?,
                }
            }
        }
        for view in route
            .reading
            .clusters
            .iter()
            .filter(|it| !namespace.lists(&it.name))
        {
            if view.copy_of(namespace).is_some() {
                self.report.warnings.push(format!(
                    "{} left the namespace without a comparison, so it keeps its copy. To free it, delete the namespace there",
                    view.name
                ));
            }
        }
        if namespace.unfinished_move.is_some() {
            self.update(Move::ended(), None).await?;
        }
        Ok(())
    }

    /// The record and the list of clusters change in one write.
    async fn store(&self, stage: MoveStage, clusters: Option<Vec<String>>) -> anyhow::Result<()> {
        let record = Move {
            stage,
            ..self.route.wanted.clone()
        };
        self.update(record.to_data(), clusters).await
    }

    async fn update(&self, data: Data, clusters: Option<Vec<String>>) -> anyhow::Result<()> {
        let server = &self.route.active().server;
        let request = UpdateNamespaceRequest {
            namespace: self.route.namespace.name.clone(),
            update_info: Some(UpdateNamespaceInfo {
                data,
                ..Default::default()
            }),
            promote_namespace: clusters.is_some(),
            replication_config: clusters.map(|clusters| NamespaceReplicationConfig {
                clusters: namespaces::named(clusters),
                ..Default::default()
            }),
            ..Default::default()
        };
        let updated = async {
            let response = server.workflow().update_namespace(request).await;
            response.context(server.cannot("record the move"))
        };
        limited(updated).await.map(drop)
    }
}

pub(super) fn note_keeping(route: &Route, report: &mut MoveReport) {
    if let MoveStage::Keeping(seconds) = route.wanted.stage {
        report.state = MoveState::Moved;
        report.keep_until = output::moment(Some(&prost_types::Timestamp { seconds, nanos: 0 }));
    }
}

/// Describes a step as a command, so that it can follow "would" and "cannot".
pub(super) fn summary(step: RelocationStep, route: &Route) -> String {
    let name = &route.namespace.name;
    let (sources, targets) = (route.wanted.sources(), route.wanted.targets());
    let (from, to) = (sources.join(" and "), targets.join(" and "));
    match step {
        RelocationStep::Connect => format!("connect {from} with {to}"),
        RelocationStep::Record if route.lists_targets() => {
            format!("record the move of {name} to {to}")
        }
        RelocationStep::Record => format!("replicate {name} to {to}"),
        RelocationStep::SwitchOver => match route.standby_of(&targets[0]) {
            Some(standby) => format!(
                "switch {name} over to {}, with the standby {standby}",
                targets[0]
            ),
            None => format!("switch {name} over to {}", targets[0]),
        },
        RelocationStep::ChooseStandby => format!("make {name} synchronous between {to}"),
        RelocationStep::StartKeeping | RelocationStep::Keep => {
            format!(
                "keep the copies in {from} for {}",
                output::span(route.wanted.keep)
            )
        }
        RelocationStep::RemoveSources => {
            format!("compare all copies, and stop replicating {name} to {from}")
        }
        RelocationStep::DropCopies => format!("delete the copies in {from}"),
        RelocationStep::End => "end the move".to_owned(),
    }
}
