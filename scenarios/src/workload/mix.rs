//! Everything else that applications do, one thing after the other: short workflows, parents with children, activities
//! that fail before they succeed, chains of runs, signals between workflows and with a start, queries, deletions,
//! search attributes, cancellations between workflows, Nexus operations.

use std::{sync::Arc, time::Duration};

use proto_messages::temporal::api::common::v1::Payloads;
use scenarios_load::{
    client::Whose,
    script::{Script, Step},
};
use tokio::time::Instant;
use tonic::Code;

use super::clients::{Traffic, on_schedule};
use crate::{definition::Kind, oracle::Op};

/// How signals that a workflow sends are named.
pub(crate) const FROM_MESSENGER: &str = "from-messenger-";

/// Long enough for a failover between a workflow's last event and its deletion.
const DELETE_AFTER_MAX: Duration = Duration::from_secs(3);

/// One thing after the other, on schedule, until it is stopped.
pub(super) async fn run(traffic: Arc<Traffic>, n: usize, home: usize) {
    let thing = |k: u64| {
        let traffic = traffic.clone();
        async move {
            // Clients of different sides do different things at a time.
            let kind = traffic.kinds[(k as usize + 3 * n) % traffic.kinds.len()];
            Thing::new(&traffic, home, n, k).be(kind).await;
        }
    };
    let gap = traffic.gap(traffic.mix_per_second);
    on_schedule(&traffic.stop, gap, thing).await;
}

/// One thing that an application does.
struct Thing<'a> {
    traffic: &'a Traffic,
    home: usize,
    name: String,
    /// The cart it has to do with.
    cart: Option<&'a String>,
    /// How long a workflow stays closed before it is deleted.
    delete_after: Duration,
}

impl<'a> Thing<'a> {
    fn new(traffic: &'a Traffic, home: usize, n: usize, k: u64) -> Self {
        let carts = traffic.carts.len().max(1);
        Self {
            traffic,
            home,
            name: format!("{n}-{k}"),
            cart: traffic.carts.get(k as usize % carts),
            delete_after: DELETE_AFTER_MAX * (k % 3) as u32 / 2,
        }
    }

    async fn be(&self, kind: Kind) {
        let name = &self.name;
        match (kind, self.cart) {
            (Kind::Echo, _) => self.start(&format!("echo-{name}"), Vec::new()).await,
            (Kind::Parent, _) => {
                let children = Step::Children {
                    count: 3,
                    steps: vec![Step::Activities(1), Step::Timers(vec![300])],
                };
                self.start(&format!("parent-{name}"), vec![children]).await;
            }
            (Kind::Stubborn, _) => {
                let steps = vec![Step::Retried(3)];
                self.start(&format!("stubborn-{name}"), steps).await;
            }
            (Kind::Chain, _) => {
                let steps = vec![
                    Step::Activities(1),
                    Step::Continue,
                    Step::Timers(vec![400]),
                    Step::Continue,
                    Step::Children {
                        count: 1,
                        steps: vec![Step::Continue, Step::Activities(1)],
                    },
                ];
                self.start(&format!("chain-{name}"), steps).await;
            }
            (Kind::Approval, _) => self.signal_with_start().await,
            (Kind::Messenger, Some(cart)) => {
                let signal = Step::Signal {
                    workflow: cart.clone(),
                    name: format!("{FROM_MESSENGER}{name}"),
                };
                self.start(&format!("messenger-{name}"), vec![signal]).await;
            }
            (Kind::Query, Some(cart)) => self.traffic.query(self.home, cart).await,
            (Kind::Deletion, _) => self.delete().await,
            (Kind::Upsert, _) => {
                let steps = vec![Step::Activities(1), Step::Upsert("packed".to_owned())];
                self.start(&format!("upsert-{name}"), steps).await;
            }
            (Kind::Sleeper, _) => {
                let sleeper = format!("sleeper-{name}");
                // The second one is far enough for a timer row.
                self.start(&sleeper, vec![Step::Timers(vec![1_000, 6_000])])
                    .await;
                self.start(&format!("waker-{name}"), vec![Step::Cancel(sleeper)])
                    .await;
            }
            (Kind::Caller, _) => {
                let handlers = [
                    vec![],
                    vec![Step::Activities(1)],
                    vec![Step::Timers(vec![2_000])],
                ];
                self.start(
                    &format!("caller-{name}"),
                    handlers.map(Step::Operation).into(),
                )
                .await;
            }
            // Both need a cart.
            (Kind::Messenger | Kind::Query, None) => {}
        }
    }

    async fn start(&self, id: &str, steps: Vec<Step>) {
        self.traffic.start(self.home, id, &input(steps)).await;
    }

    /// A workflow that waits for the signal that starts it.
    async fn signal_with_start(&self) {
        let (id, signal) = (
            format!("approval-{}", self.name),
            format!("approved-{}", self.name),
        );
        let input = input(vec![Step::Signals(1)]);
        self.traffic
            .signal_with_start(self.home, (&id, &id), &input, &signal)
            .await;
    }

    /// Deletes a workflow that has ended.
    async fn delete(&self) {
        let id = format!("deleted-{}", self.name);
        let Some(run) = self.traffic.start(self.home, &id, &input(Vec::new())).await else {
            return;
        };
        let end = self.traffic.sides[self.home]
            .client
            .closing_event(&id, &run, Whose::Any);
        // One that has not ended is ended by its deletion.
        let _ = tokio::time::timeout(Duration::from_secs(5), end).await;
        tokio::time::sleep(self.delete_after).await;
        let (id, run) = (&id, &run);
        let called = self.traffic.insist(self.home, |at| async move {
            let side = &self.traffic.sides[at];
            let begun = Instant::now();
            let outcome = match side.client.delete(id, run).await {
                // A cluster that does not have the namespace knows nothing of the run.
                Err(status) if status.message().starts_with("Namespace") => Err(status),
                Err(status) if status.code() == Code::NotFound => Ok(()),
                outcome => outcome,
            };
            let known = outcome.as_ref().copied();
            let oracle = &self.traffic.oracle;
            oracle.record(&side.cluster, Op::Delete, id, run, begun.elapsed(), known);
            outcome
        });
        let _ = called.await;
    }
}

fn input(steps: Vec<Step>) -> Payloads {
    let script = Script {
        steps,
        ..Default::default()
    };
    script.input(0)
}
