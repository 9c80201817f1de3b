//! The step that tests a status of `armed`: it kills the active cluster and waits for the takeover.

use std::time::Duration;

use anyhow::Context;
use futures::{StreamExt, stream::FuturesUnordered};
use proto_failover::meridian::failover::v1::{
    AutomaticFailover, AutomaticState, GetAutomaticFailoverRequest,
};
use tokio::time::{Instant, sleep, timeout};

use super::{Done, Hands};
use crate::{timeline::Kind, workload::Side, world};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A frozen cluster never responds.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// The time that the guide promises.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(10);

type Contents = [(String, serde_json::Value)];

impl Hands<'_> {
    pub(super) async fn kill_if_armed(&mut self, within: Duration) -> anyhow::Result<Done> {
        let deadline = Instant::now() + within;
        loop {
            let before = self.witness_contents().await?;
            if let Some((reporter, status)) = first_armed(self.sides).await {
                return self.expect_takeover(&reporter, &status, &before).await;
            }
            if deadline <= Instant::now() {
                return Ok(Done::Expected(true, "no cluster reports armed".to_owned()));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// `before` is the witness as it was when the status was requested.
    async fn expect_takeover(
        &mut self,
        reporter: &str,
        status: &AutomaticFailover,
        before: &Contents,
    ) -> anyhow::Result<Done> {
        let active = &status.active_cluster;
        let cluster = self.world.cluster_mut(active)?;
        cluster.kill(None, None).await;
        cluster.is_struck = true;
        let premise = format!("{reporter} reported armed, and {active} was killed");
        self.timeline
            .mark(Kind::Note, Some(active), premise.clone());

        let standby = self.side(&status.standby_cluster)?;
        let killed = Instant::now();
        if timeout(TAKEOVER_TIMEOUT, until_active(standby))
            .await
            .is_ok()
        {
            let ms = killed.elapsed().as_millis();
            return Ok(Done::Expected(
                true,
                format!("{premise}; the takeover took {ms} ms"),
            ));
        }
        if has_disarmed(active, before, &self.witness_contents().await?) {
            let text = format!("{premise}, but it had disarmed failover since the request");
            return Ok(Done::Expected(true, text));
        }
        let now = read_status(standby).await.unwrap_or_default();
        let text = format!(
            "{premise}, but {} did not take over; it reports {:?}: {}",
            standby.cluster,
            now.state(),
            now.detail
        );
        Ok(Done::Expected(false, text))
    }

    async fn witness_contents(&self) -> anyhow::Result<Vec<(String, serde_json::Value)>> {
        let witness = self.world.witness.as_ref();
        witness
            .context("this step requires world.witness")?
            .contents()
            .await
    }
}

/// Returns the first cluster that responds with `armed`, without waiting for the others.
async fn first_armed(sides: &[Side]) -> Option<(String, AutomaticFailover)> {
    let requests = sides
        .iter()
        .map(|side| async move { (side, read_status(side).await) });
    let mut responses = FuturesUnordered::from_iter(requests);
    while let Some((side, status)) = responses.next().await {
        if let Some(status) = status.filter(|status| status.state() == AutomaticState::Armed) {
            return Some((side.cluster.clone(), status));
        }
    }
    None
}

async fn read_status(side: &Side) -> Option<AutomaticFailover> {
    let mut client = side.failover();
    let namespace = side.namespace();
    let call = client.get_automatic_failover(GetAutomaticFailoverRequest { namespace });
    let response = timeout(STATUS_TIMEOUT, call).await.ok()?.ok()?;
    response.into_inner().namespaces.pop()
}

async fn until_active(side: &Side) {
    loop {
        let described = world::describe(&side.client).await.unwrap_or_default();
        if described
            .replication_config
            .unwrap_or_default()
            .active_cluster_name
            == side.cluster
        {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Whether the active cluster continued alone or ended its session between the two states of the
/// witness. Such a write can be in flight while a true status is on its way to the caller.
fn has_disarmed(active: &str, before: &Contents, after: &Contents) -> bool {
    let is_alone =
        |contents: &Contents| contents.iter().any(|(_, value)| value["state"] == "alone");
    let sessions = |contents: &Contents| {
        let own = contents
            .iter()
            .filter(|(key, _)| key.split('/').nth(2) == Some(active));
        Vec::from_iter(own.map(|(_, value)| value["session"].clone()))
    };
    (!is_alone(before) && is_alone(after)) || sessions(before) != sessions(after)
}
