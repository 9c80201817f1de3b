//! Stores which generation of a pair's directory is the newest, and what it describes.
//!
//! It is not replicated: `meridian pair` writes it to each cluster, and checks each.

use cluster_audit::{Action, Actor};
use cluster_rpc::status;
use proto_failover::meridian::failover::v1::{PairRecord, RecordPairRequest};
use proto_messages::time;
use schema_store::StoreError;
use tonic::Status;

use crate::{context::FailoverDeps, records::Records};

const KEY: &str = "directory";

fn records(deps: &FailoverDeps) -> Records<PairRecord> {
    Records::new(deps.records.clone(), "pair")
}

pub(crate) async fn read(deps: &FailoverDeps) -> Result<Option<PairRecord>, StoreError> {
    records(deps).get(KEY).await
}

pub(crate) async fn write(
    deps: &FailoverDeps,
    request: RecordPairRequest,
    actor: &Actor,
) -> Result<(), Status> {
    let record = PairRecord {
        time: Some(time::to_proto(deps.now())),
        actor: actor.who.clone(),
        ..request.record.unwrap_or_default()
    };
    let Some(generation) = &record.generation else {
        return Err(status::invalid_argument("the record has no generation"));
    };
    // The comparison decides between two operators who began with the same generation.
    let replace = |stored: &mut PairRecord| {
        if stored.generation != request.replaces && stored.generation != record.generation {
            return Err(Status::aborted(
                "another copy of the pair's directory has just been applied",
            ));
        }
        *stored = record.clone();
        Ok(())
    };
    let records = records(deps);
    let written = async {
        records.get_or_insert(KEY, record.clone()).await?;
        records.update(KEY, replace).await
    };
    let written = written
        .await
        .map_err(|error| status::unavailable(error.to_string()))?;
    written.transpose()?;
    let action = Action {
        what: "RecordPair".to_owned(),
        ..Default::default()
    };
    let after = format!("generation {}", generation.number);
    deps.audit.happened(actor, action, after);
    Ok(())
}
