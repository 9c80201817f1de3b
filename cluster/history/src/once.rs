//! Applies a call only once, however often a gateway sends it.

use cluster_core::{DecisionContext, MutableState, Refusal, Reply, Request, Transition};
use cluster_shard::{DedupId, OtherAttempts, PossibleDuplicate, Shard, UpdateError};
use prost::Message;
use proto_ids::{RunId, RunKey};
use proto_messages::meridian::history::v1::{Empty, GatewayAttempt};
use tonic::Status;

use crate::{
    change,
    engine::Engine,
    error::{self, HistoryError},
    repeats,
};

/// The outcome of one attempt of a call.
pub struct Responded<R, T> {
    /// The response, which all attempts share.
    pub response: R,
    /// The run that this attempt has changed, and its decision's value. `None` for a repeat.
    pub applied: Option<(RunId, T)>,
}

impl Engine {
    /// Changes one existing run, unless an earlier attempt has. `respond` makes the response, which
    /// the call's receipt keeps.
    pub async fn decide_once<R: Message + Default + 'static, T: Send + 'static>(
        &self,
        key: &RunKey,
        attempt: Option<GatewayAttempt>,
        decide: impl FnOnce(&mut MutableState, &DecisionContext<'_>) -> Result<(Transition, T), Refusal>
        + Send,
        respond: fn(&Reply) -> R,
    ) -> Result<Responded<R, T>, Status> {
        let call_id = attempt
            .map(|attempt| attempt.call_id_low)
            .filter(|id| *id != 0);
        let attempts = repeats::of_gateway(attempt, self.now());
        let duplicate = call_id
            .zip(attempts)
            .map(|(id, attempts)| PossibleDuplicate {
                id: DedupId::Call(id),
                attempts,
            });
        let decide = move |run: &mut MutableState, ctx: &DecisionContext<'_>| {
            if let Some(first) = call_id.and_then(|id| run.first_response(id)) {
                // Only another RPC with the same call id can have stored what does not decode.
                let response = R::decode(first.clone()).unwrap_or_default();
                return Ok((Transition::default(), (response, None)));
            }
            let (transition, value) = decide(run, ctx)?;
            let response = respond(&transition.reply);
            if let Some(id) = call_id {
                run.add_receipt(id, response.encode_to_vec().into(), &transition, ctx.now);
            }
            Ok((transition, (response, Some(value))))
        };
        let shard = self.shard_of(key).await?;
        let error = match change::update_once(&shard, key, duplicate, decide).await {
            Ok(updated) => {
                let (response, value) = updated.value;
                let applied = value.map(|value| (updated.run_id, value));
                return Ok(Responded { response, applied });
            }
            Err(error) => error,
        };
        deleted_taker(&shard, key, duplicate, error).await?;
        Ok(Responded {
            response: R::default(),
            applied: None,
        })
    }

    /// Changes one existing run by a request with an id. Returns the run that has taken the request,
    /// in this attempt or an earlier one.
    pub async fn take_once(
        &self,
        key: &RunKey,
        attempts: Option<OtherAttempts>,
        id: DedupId<'_>,
        decide: impl FnOnce(
            &mut MutableState,
            &DecisionContext<'_>,
        ) -> Result<(Transition, ()), Refusal>
        + Send,
    ) -> Result<RunId, Status> {
        let duplicate = attempts.map(|attempts| PossibleDuplicate { id, attempts });
        let shard = self.shard_of(key).await?;
        match change::update_once(&shard, key, duplicate, decide).await {
            Ok(updated) => Ok(updated.run_id),
            Err(error) => deleted_taker(&shard, key, duplicate, error).await,
        }
    }

    /// [`Self::decide_once`] for a call whose response is empty.
    pub async fn change_once(
        &self,
        key: &RunKey,
        attempt: Option<GatewayAttempt>,
        decide: impl FnOnce(&mut MutableState, &DecisionContext<'_>) -> Result<Transition, Refusal>
        + Send,
    ) -> Result<Empty, Status> {
        let decide =
            |run: &mut MutableState, ctx: &DecisionContext<'_>| Ok((decide(run, ctx)?, ()));
        let done = self.decide_once(key, attempt, decide, |_| Empty {}).await?;
        Ok(done.response)
    }

    /// [`Self::decide_once`] for a request that the core handles.
    pub async fn apply_once<R: Message + Default + 'static>(
        &self,
        key: &RunKey,
        attempt: Option<GatewayAttempt>,
        request: Request,
        respond: fn(&Reply) -> R,
    ) -> Result<Responded<R, ()>, Status> {
        let decide =
            |run: &mut MutableState, ctx: &DecisionContext<'_>| Ok((run.handle(request, ctx)?, ()));
        self.decide_once(key, attempt, decide, respond).await
    }
}

/// Returns the run that has taken an earlier attempt and was then deleted, or else `error`.
async fn deleted_taker(
    shard: &Shard,
    key: &RunKey,
    duplicate: Option<PossibleDuplicate<'_>>,
    error: UpdateError,
) -> Result<RunId, Status> {
    let taker = match (&error, duplicate) {
        (UpdateError::NotFound, Some(request)) => Box::pin(shard.deleted_taker(key, request)).await,
        _ => Ok(None),
    };
    let taker = taker.map_err(|error| error::status(HistoryError::Shard(error), key))?;
    taker.ok_or_else(|| error::status(error.into(), key))
}
