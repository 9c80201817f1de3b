//! Transactions on a shard, as drivers make them. A result is returned when it is durable.

use std::time::Duration;

use cluster_core::{DecisionContext, MutableState, Refusal, Reply, Transition};
use cluster_shard_state::WorkflowKey;
use proto_ids::{EventId, NamespaceId, RunId, RunKey, WorkflowId};
use tracing::Instrument;

use crate::{
    error::{Ended, ReadError, ShardError, TxnError, UpdateError},
    run_metrics::ScheduleCounts,
    shard::{Shard, key_of},
    txn::{Mode, PossibleDuplicate, Txn},
};

/// The result of an update.
#[derive(Clone, Debug)]
pub struct Updated<T> {
    /// The value that the closure returned.
    pub value: T,
    /// The rules' data for the answer.
    pub reply: Reply,
    /// The run, when the request did not name one.
    pub run_id: RunId,
    /// Id of the run's next event afterwards.
    pub next_event_id: EventId,
    /// Whether the run is closed afterwards.
    pub closed: bool,
}

impl Shard {
    /// The general transaction on one workflow id: locks it, loads on demand, lets `f` decide, hands what it
    /// staged to the commit lane, unlocks, and returns when everything `f` may have seen is durable. Refuses
    /// when the namespace is not active here or in handover.
    pub async fn transact<T, E>(
        &self,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
        f: impl AsyncFnOnce(&mut Txn) -> Result<T, E>,
    ) -> Result<T, TxnError<E>> {
        self.run_txn(key_of(namespace_id, workflow_id), Mode::Active, f)
            .await
    }

    /// [`Self::transact`] for writes that are right on a standby too: events of other clusters, deletions.
    pub async fn replicate<T, E>(
        &self,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
        f: impl AsyncFnOnce(&mut Txn) -> Result<T, E>,
    ) -> Result<T, TxnError<E>> {
        self.run_txn(key_of(namespace_id, workflow_id), Mode::Replicating, f)
            .await
    }

    /// [`Self::read`] of a run with its id, without the exception: write-behind state is stored before this returns.
    pub async fn read_stored<T>(
        &self,
        key: &RunKey,
        f: impl FnOnce(&MutableState) -> T,
    ) -> Result<T, ReadError> {
        let look = async |txn: &mut Txn| {
            let seen = txn.peek(&key.run_id).await?.map(f);
            txn.stage_write_behind(Duration::ZERO);
            Ok(seen)
        };
        match self
            .replicate(&key.namespace_id, &key.workflow_id, look)
            .await
        {
            Ok(seen) => seen.ok_or(ReadError::NotFound),
            Err(TxnError::Decided(error) | TxnError::Shard(error)) => Err(ReadError::Shard(error)),
            Err(other) => Err(ShardError::Unavailable(other.to_string()).into()),
        }
    }

    async fn run_txn<T, E>(
        &self,
        key: WorkflowKey,
        mode: Mode,
        f: impl AsyncFnOnce(&mut Txn) -> Result<T, E>,
    ) -> Result<T, TxnError<E>> {
        let span = tracing::debug_span!("transaction", shard = %self.id(),
            namespace = %key.namespace_id, workflow_id = %key.workflow_id, ?mode);
        let transaction = async {
            let mut txn = Txn::begin(self, key, mode).await?;
            let result = f(&mut txn).await;
            txn.end(result).await
        };
        transaction.instrument(span).await
    }

    /// Decides on one existing run; an empty run id means the current run. A refusal is returned when the
    /// state it was based on is durable.
    pub fn update<T>(
        &self,
        key: &RunKey,
        f: impl FnOnce(&mut MutableState, &DecisionContext<'_>) -> Result<(Transition, T), Refusal>,
    ) -> impl Future<Output = Result<Updated<T>, UpdateError>> {
        self.update_once(key, None, f)
    }

    /// Like [`Self::update`], but a request for the current run goes to an earlier run that has
    /// already taken it. That run responds as it does to any duplicate.
    pub fn update_once<T>(
        &self,
        key: &RunKey,
        duplicate: Option<PossibleDuplicate<'_>>,
        f: impl FnOnce(&mut MutableState, &DecisionContext<'_>) -> Result<(Transition, T), Refusal>,
    ) -> impl Future<Output = Result<Updated<T>, UpdateError>> {
        let span = tracing::debug_span!("update", shard = %self.id(), namespace = %key.namespace_id,
            workflow_id = %key.workflow_id, run_id = %key.run_id);
        self.update_in_span(key, duplicate, f).instrument(span)
    }

    async fn update_in_span<T>(
        &self,
        key: &RunKey,
        duplicate: Option<PossibleDuplicate<'_>>,
        f: impl FnOnce(&mut MutableState, &DecisionContext<'_>) -> Result<(Transition, T), Refusal>,
    ) -> Result<Updated<T>, UpdateError> {
        let key_of_workflow = key_of(&key.namespace_id, &key.workflow_id);
        let mut txn = Txn::begin::<Ended>(self, key_of_workflow, Mode::Active).await?;
        let result = decide(&mut txn, key, duplicate, f).await;
        let ended = match result {
            Ok(decided) => txn.end(decided).await,
            Err(error) => {
                txn.end::<(), Ended>(Ok(())).await?;
                return Err(error.into());
            }
        };
        Ok(ended?)
    }
}

type Decided<T> = Result<Updated<T>, Ended>;

async fn decide<T>(
    txn: &mut Txn,
    key: &RunKey,
    duplicate: Option<PossibleDuplicate<'_>>,
    f: impl FnOnce(&mut MutableState, &DecisionContext<'_>) -> Result<(Transition, T), Refusal>,
) -> Result<Decided<T>, ShardError> {
    // Under the lock, because the request must not reach the successor of a run that is removed now.
    if let Some(request) = duplicate
        && Box::pin(txn.shard().deleted_taker(key, request))
            .await?
            .is_some()
    {
        return Ok(Err(Ended::NotFound));
    }
    let run_id = if !key.run_id.is_empty() {
        key.run_id.clone()
    } else if let Some(request) = duplicate
        && let Some(taker) = Box::pin(txn.earlier_taker(key, request)).await?
    {
        taker
    } else if let Some(current) = txn.current().await? {
        current.run_id
    } else {
        return Ok(Err(Ended::NotFound));
    };
    let context = txn.decision_context();
    let Some(ms) = txn.run(&run_id).await? else {
        return Ok(Err(Ended::NotFound));
    };
    let before = ScheduleCounts::of(ms);
    match f(ms, &context.borrowed()) {
        Ok((transition, value)) => {
            let (next_event_id, closed) = (ms.execution_info.next_event_id, !ms.is_running());
            if let Some((before, after)) = before.zip(ScheduleCounts::of(ms)) {
                let meters = &txn.shard().0.host.meters.runs;
                meters.count_schedule(txn.namespace().name.as_str(), before, after);
            }
            let reply = txn.put(&run_id, transition)?;
            Ok(Ok(Updated {
                value,
                reply,
                run_id,
                next_event_id,
                closed,
            }))
        }
        Err(refusal) => {
            if matches!(refusal, Refusal::Corrupt(_)) {
                txn.invalidate();
            }
            Ok(Err(Ended::Refused(refusal)))
        }
    }
}
