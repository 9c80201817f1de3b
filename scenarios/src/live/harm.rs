//! Detects that a live drill harms the user's own namespaces.
//!
//! The drill cannot see their calls. But its canary uses the same hosts, so a limit that rejects the
//! canary's calls and is not the canary's own rejects theirs too.

use std::{collections::BTreeSet, fmt, time::Duration};

use anyhow::{Context, anyhow};
use namespaces_keys::SyncPhase;
use proto_messages::temporal::api::workflowservice::v1::DescribeNamespaceResponse;
use tokio::time::sleep;

use super::readiness;
use crate::{
    oracle::{Call, Oracle},
    workload::Side,
};

/// SDKs retry through one burst of rejections, so only this many seconds of the window are harm.
const SHEDDING_SECONDS_MIN: usize = 3;
const WINDOW_SECONDS: u64 = 10;
const CALLS_INTERVAL: Duration = Duration::from_millis(500);
const NAMESPACES_INTERVAL: Duration = Duration::from_secs(3);

/// Compares the user's clusters with their state before the drill.
pub(super) struct HarmWatch<'a> {
    side: &'a Side,
    /// The namespaces whose standby had every acknowledged write.
    guaranteed: BTreeSet<String>,
}

/// The observation that stops a drill.
#[derive(Debug)]
enum Harm {
    Shedding { rejected: usize, last: Call },
    GuaranteeLost { namespace: String },
}

impl<'a> HarmWatch<'a> {
    pub(super) async fn begin(side: &'a Side) -> anyhow::Result<Self> {
        let context = || format!("cannot list the namespaces of {}", side.cluster);
        let listed = readiness::list(side).await.with_context(context)?;
        let guaranteed = phases(listed).filter(|(_, phase)| *phase == Some(SyncPhase::Guaranteed));
        Ok(Self {
            side,
            guaranteed: guaranteed.map(|(name, _)| name).collect(),
        })
    }

    /// Runs `drill` until it does harm. Dropping it aborts its clients and workers, so the load ends
    /// before the cleanup begins.
    pub(super) async fn guard<T>(
        &self,
        oracle: &Oracle,
        drill: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let harm = tokio::select! {
            biased;
            harm = until_shedding(oracle) => harm,
            harm = self.until_guarantee_lost() => harm,
            outcome = Box::pin(drill) => return outcome,
        };
        Err(anyhow!("stopped to protect your traffic: {harm}"))
    }

    async fn until_guarantee_lost(&self) -> Harm {
        if self.guaranteed.is_empty() {
            return std::future::pending().await;
        }
        loop {
            sleep(NAMESPACES_INTERVAL).await;
            // A cluster that fails this read fails the drill's calls too, and those are judged.
            let Ok(listed) = readiness::list(self.side).await else {
                continue;
            };
            for (namespace, phase) in phases(listed) {
                if self.guaranteed.contains(&namespace) && phase != Some(SyncPhase::Guaranteed) {
                    return Harm::GuaranteeLost { namespace };
                }
            }
        }
    }
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Shedding { rejected, last } => write!(
                f,
                "a limit that all namespaces share rejected {rejected} of the canary's calls within \
                 {WINDOW_SECONDS} s, the last through {} ({}). Repeat the drill at a quieter time, \
                 or with a lighter `workload`",
                last.cluster,
                last.error.as_deref().unwrap_or_default()
            ),
            Self::GuaranteeLost { namespace } => write!(
                f,
                "namespace {namespace} has lost its synchronous guarantee during the drill; see \
                 `meridian status`"
            ),
        }
    }
}

fn phases(
    listed: Vec<DescribeNamespaceResponse>,
) -> impl Iterator<Item = (String, Option<SyncPhase>)> {
    let infos = listed.into_iter().filter_map(|one| one.namespace_info);
    infos.map(|info| (info.name, SyncPhase::described(&info.data)))
}

async fn until_shedding(oracle: &Oracle) -> Harm {
    loop {
        sleep(CALLS_INTERVAL).await;
        if let Some(harm) = sustained_shedding(&oracle.shed_calls()) {
            return harm;
        }
    }
}

fn sustained_shedding(shed: &[Call]) -> Option<Harm> {
    let second = |call: &Call| call.at_ms / 1_000;
    let last = shed.last()?;
    let recent = Vec::from_iter(
        shed.iter()
            .map(second)
            .filter(|at| second(last) < at + WINDOW_SECONDS),
    );
    let seconds = BTreeSet::from_iter(&recent).len();
    (SHEDDING_SECONDS_MIN <= seconds).then(|| Harm::Shedding {
        rejected: recent.len(),
        last: last.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::Op;

    #[test]
    fn neither_one_burst_nor_rare_rejections_stop_a_drill() {
        let call = |at_ms| Call {
            at_ms,
            took_ms: 0,
            cluster: "west".into(),
            op: Op::Start,
            workflow_id: String::new(),
            run_id: String::new(),
            error: None,
        };
        for (times, is_harm) in [
            ([900, 950, 1_100], false),
            ([0, 5_000, 10_000], false),
            ([0, 5_000, 9_999], true),
        ] {
            assert_eq!(sustained_shedding(&times.map(call)).is_some(), is_harm);
        }
    }
}
