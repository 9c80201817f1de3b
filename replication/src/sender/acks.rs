//! What a sender hears of its client: how far it is, which lanes are to pause, and that it lives.
//!
//! Of two lanes the mark of the slower one is kept. A new stream begins there with both, and a switchover waits for both.

use std::sync::Arc;

use cluster_shard::Confirmation;
use futures::{StreamExt, stream::BoxStream};
use prost::Message;
use proto_ids::{
    TaskId,
    mutant::{self, Mutant},
};
use proto_replication::meridian::replication::v1 as wire;
use proto_replication::temporal::server::api::{
    adminservice::v1::stream_workflow_replication_messages_request::Attributes as Ack,
    replication::v1::SyncReplicationState,
};
use tokio::time::Instant;
use tonic::Status;

use super::{
    MISSED_ACKS_MAX,
    lane::Lane,
    peer::Inbound,
    settings::{ACK_EVERY, STUCK_AFTER, TIERED},
    stream::{End, SendStream},
};
use crate::confirmed_list::{self, Versions};

/// Enough for 10,000 synchronous namespaces.
const CONFIRMATION_BYTES_MAX: usize = 1 << 20;

impl SendStream {
    /// Takes acknowledgements until the stream has to end.
    pub(super) async fn take_acks(&self, mut acks: BoxStream<'static, Inbound>) -> End {
        let mut patience = None;
        let mut list = self.peer.announced.clone();
        let mut moved = (None, Instant::now());
        loop {
            let next = match patience {
                None => acks.next().await,
                Some(patience) => match tokio::time::timeout(patience, acks.next()).await {
                    Ok(next) => next,
                    Err(_) => {
                        return End::Failed(Status::deadline_exceeded(
                            "timed out waiting for an acknowledgement",
                        ));
                    }
                },
            };
            let (state, confirmation) = match next {
                Some(Ok(request)) => (request.attributes, request.confirmation),
                Some(Err(_)) | None => return End::Gone,
            };
            if let Some(Ack::SyncReplicationState(state)) = state
                && let Err(status) = self
                    .take_ack(&state)
                    .and_then(|()| self.take_confirmation(&confirmation, &mut list))
                    .and_then(|()| self.check_moving(&state, &mut moved))
            {
                return End::Failed(status);
            }
            if self.settings.get(&TIERED) != (self.lanes.len() > 1) {
                return End::Closed(Status::unavailable("the number of priority lanes changed"));
            }
            patience = Some(self.settings.get(&ACK_EVERY) * MISSED_ACKS_MAX);
        }
    }

    fn take_ack(&self, state: &SyncReplicationState) -> Result<(), Status> {
        let mut below = state.inclusive_low_watermark;
        match (
            self.lanes.as_slice(),
            &state.high_priority_state,
            &state.low_priority_state,
        ) {
            ([_], None, None) => {}
            ([high, low], Some(of_high), Some(of_low)) => {
                for (lane, told) in [(high, of_high), (low, of_low)] {
                    lane.obey(told.flow_control_command());
                    below = below.min(told.inclusive_low_watermark);
                }
            }
            ([_], ..) => {
                return Err(Status::invalid_argument(
                    "the acknowledgement has priority lanes, but the stream does not",
                ));
            }
            _ => {
                return Err(Status::invalid_argument(
                    "the stream has priority lanes, but the acknowledgement does not",
                ));
            }
        }
        let below = TaskId::new(below);
        let sent = self.lanes.iter().map(Lane::sent).min().unwrap_or_default();
        if below > sent {
            return Err(self.refused(format!(
                "task {below} was acknowledged, but only tasks below {sent} were sent"
            )));
        }
        let below = match mutant::is(Mutant::AckBeyondSent) {
            true => self.source.end(),
            false => below,
        };
        let taken = self.source.ack(&self.reader, below);
        taken.map_err(|refused| self.refused(refused.to_string()))
    }

    /// `list` is the one that the client's next changes refer to.
    fn take_confirmation(&self, encoded: &[u8], list: &mut Arc<Versions>) -> Result<(), Status> {
        if encoded.is_empty() {
            return Ok(());
        }
        if CONFIRMATION_BYTES_MAX < encoded.len() {
            return Err(self.refused(format!("a confirmation has {} bytes", encoded.len())));
        }
        let confirmation = wire::Confirmation::decode(encoded)
            .map_err(|error| self.refused(format!("a confirmation is malformed: {error}")))?;
        let received_below = TaskId::new(confirmation.received_below);
        let sent = self.lanes.iter().map(Lane::sent).min().unwrap_or_default();
        if received_below > sent {
            return Err(self.refused(format!(
                "task {received_below} was confirmed, but only tasks below {sent} were sent"
            )));
        }
        let mut versions = self.confirmed_versions.lock();
        let whole = confirmation.namespaces.map(confirmed_list::read_whole);
        let changed = (confirmation.changes).map(|it| confirmed_list::apply_changes(list, it));
        if let Some(new) = whole.or(changed) {
            // Saves a copy for each stream. The lists differ only while a change is in flight.
            let shared = self.source.expected_list(&self.peer.name);
            *list = if *shared == new {
                shared
            } else {
                Arc::new(new)
            };
            *versions = list.clone();
        }
        let unapplied = confirmation.unapplied.into_iter();
        let confirmation = Confirmation {
            versions: versions.clone(),
            received_below,
            unapplied: unapplied
                .map(|(id, first)| (id.into(), first.into()))
                .collect(),
        };
        drop(versions);
        self.source.confirm(&self.reader, confirmation);
        Ok(())
    }

    /// Ends a stream that stands still while tasks wait. `moved` is where it stands, and since when.
    fn check_moving(
        &self,
        state: &SyncReplicationState,
        moved: &mut (Option<TaskId>, Instant),
    ) -> Result<(), Status> {
        let at = TaskId::new(state.inclusive_low_watermark);
        if moved.0 != Some(at) || at >= self.source.end() {
            *moved = (Some(at), Instant::now());
        }
        let most = self.settings.get(&STUCK_AFTER);
        if most.is_zero() || moved.1.elapsed() < most {
            return Ok(());
        }
        self.meters
            .stuck
            .with_label_values(&[self.peer.name.as_str()])
            .inc();
        Err(Status::unavailable(format!(
            "the stream has been stuck at task {at} for {most:?}"
        )))
    }

    /// An impossible acknowledgement by the peer.
    fn refused(&self, why: String) -> Status {
        let labels = &[self.peer.name.as_str()];
        self.meters.refused_acks.with_label_values(labels).inc();
        tracing::warn!(
            remote_cluster = %self.peer.name,
            shard = %self.key.server.shard,
            remote_shard = %self.key.client.shard,
            reason = why,
            "rejected an invalid replication acknowledgement"
        );
        Status::invalid_argument(why)
    }
}
