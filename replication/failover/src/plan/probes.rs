//! Whether the active clusters of a plan are up. The steps share the result, so that a dead
//! cluster is waited for once.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_runtime::{TaskKind, Tasks};
use proto_ids::ClusterName;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep},
};
use tonic::Status;

use crate::{context::MoveContext, peer, preflight::gather};

const AGE_MAX: Duration = Duration::from_secs(1);
/// While a cluster is down, a result this old starts the next probe in the background.
const REFRESH_AFTER: Duration = Duration::from_millis(100);
/// A cluster counts as down only if two probes, this far apart, find it so.
const OUTAGE_MIN: Duration = Duration::from_secs(2);

/// The state of a step's active cluster.
#[derive(Clone)]
pub(super) enum Source {
    Up,
    TooOld,
    Down(Status),
}

/// The recent probes of one plan. Clones share them.
#[derive(Clone)]
pub(super) struct Probes {
    known: Arc<Mutex<BTreeMap<ClusterName, Known>>>,
    tasks: Tasks,
}

struct Known {
    at: Instant,
    source: Source,
    /// A probe is in flight, which ends as soon as the cluster responds.
    is_refreshing: bool,
}

impl Probes {
    pub(super) fn new(tasks: Tasks) -> Self {
        let known = Arc::default();
        Self { known, tasks }
    }

    pub(super) async fn source(&self, context: &MoveContext) -> Source {
        let mut all = self.known.lock().await;
        let mut was_down = false;
        if let Some(known) = all.get_mut(context.source()) {
            was_down = matches!(known.source, Source::Down(_));
            if known.is_refreshing || known.at.elapsed() < AGE_MAX {
                if was_down && !known.is_refreshing && REFRESH_AFTER < known.at.elapsed() {
                    known.is_refreshing = true;
                    self.refresh(context.clone());
                }
                return known.source.clone();
            }
        }
        let mut known = probe(context).await;
        if matches!(known.source, Source::Down(_)) && !was_down {
            sleep(OUTAGE_MIN).await;
            known = probe(context).await;
        }
        let source = known.source.clone();
        all.insert(context.source().clone(), known);
        source
    }

    fn refresh(&self, context: MoveContext) {
        let all = self.known.clone();
        self.tasks
            .spawn(TaskKind::Background, "failover-plan-probe", async move {
                let known = probe(&context).await;
                all.lock().await.insert(context.source().clone(), known);
            });
    }
}

async fn probe(context: &MoveContext) -> Known {
    let side = Box::pin(gather::source(context)).await;
    let release = (side.probe.as_ref().ok()).and_then(|probe| probe.release.as_ref());
    let source = match side.outage() {
        Some(cause) => Source::Down(cause),
        None if context.is_here(context.source()) || peer::has_service(release) => Source::Up,
        None => Source::TooOld,
    };
    Known {
        at: Instant::now(),
        source,
        is_refreshing: false,
    }
}
