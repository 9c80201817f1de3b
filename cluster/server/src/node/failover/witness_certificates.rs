//! Watches when the witness's certificates expire, which would disarm automatic failover. They are
//! read from a handshake, so etcd needs no support for this.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run};
use cluster_rpc::Channels;
use cluster_runtime::SharedClock;
use futures::future::join_all;
use parking_lot::Mutex;
use prometheus::IntGaugeVec;
use proto_failover::meridian::failover::v1::CertificateFacts;
use proto_ids::Timestamp;
use proto_messages::time;
use replication_witness::Witness;

use crate::node::context::NodeContext;

const INTERVAL: Duration = Duration::from_secs(15);

/// The job and its results. Clones share them.
#[derive(Clone)]
pub(super) struct WitnessCertificates {
    witness: Witness,
    channels: Channels,
    seconds_left: IntGaugeVec,
    clock: SharedClock,
    /// By the member's address.
    presented: Arc<Mutex<BTreeMap<String, certs::Peer>>>,
}

impl WitnessCertificates {
    pub(super) fn start(context: &NodeContext, jobs: &Jobs) -> Self {
        let watch = Self {
            witness: context.witness.clone(),
            channels: context.remote_channels.clone(),
            seconds_left: context.metrics.gauges("meridian_witness_certificate_seconds_left", "Seconds until the certificate expires that a member of the witness last presented.", &["member"]),
            clock: context.env.clock.clone(),
            presented: Arc::default(),
        };
        if !context.certificates.remotes.is_empty() {
            let job = watch.clone();
            jobs.spawn(move || job.clone());
        }
        watch
    }

    pub(super) fn expiries(&self) -> Vec<CertificateFacts> {
        let presented = self.presented.lock();
        let facts = presented.iter().map(|(member, leaf)| CertificateFacts {
            name: format!("{} (the witness at {member})", leaf.subject),
            expiry_time: Some(time::to_proto(Timestamp::from_nanos(
                leaf.not_after.saturating_mul(1_000_000_000),
            ))),
        });
        facts.collect()
    }
}

impl Job for WitnessCertificates {
    const NAME: &'static str = "witness-certificates";

    async fn run(&mut self, _: &Run) -> Next {
        let members = self.witness.members();
        let handshakes = members
            .iter()
            .map(|member| self.channels.server_certificate(member));
        let results = join_all(Vec::from_iter(handshakes)).await;

        let now_seconds = self.clock.now_nanos() / 1_000_000_000;
        let mut presented = self.presented.lock();
        let mut earlier = std::mem::take(&mut *presented);
        for (member, result) in members.into_iter().zip(results) {
            // An expired certificate fails the handshake, so the last one stays on record. The job
            // of automatic failover reports the failure itself.
            let last = earlier.remove(&member);
            if let Some(leaf) = result.unwrap_or(last) {
                self.seconds_left
                    .with_label_values(&[&member])
                    .set(leaf.not_after - now_seconds);
                presented.insert(member, leaf);
            }
        }
        for removed in earlier.keys() {
            // Ignore the error: the series is already gone.
            let _ = self.seconds_left.remove_label_values(&[removed]);
        }
        Next::After(INTERVAL)
    }
}
