//! Reads the copies that repairs replaced. They preserve the losing side of a database rollback.

use std::collections::BTreeSet;

use prost::Message;
use proto_replication::meridian::replication::v1::{
    GetReplacedCopyRequest, ListReplacedCopiesRequest, ReplacedCopy, ReplacedHistory,
};
use tonic::Status;

use super::{LosingBranch, READ_WITHIN, RunKey, Side, local};

/// Returns the current branch of each replaced copy of these runs.
pub(super) async fn branches(
    side: &Side,
    runs: &BTreeSet<RunKey>,
) -> Result<Vec<LosingBranch>, Status> {
    let mut client = side.extension();
    let mut branches = Vec::new();
    let mut next_page = (!runs.is_empty()).then(String::new);
    while let Some(page_token) = next_page {
        let namespace = side.namespace();
        let request = ListReplacedCopiesRequest {
            namespace,
            page_token,
        };
        let page = client
            .list_replaced_copies(local(request, READ_WITHIN))
            .await?
            .into_inner();
        for copy in page.copies {
            let execution = copy.execution.clone().unwrap_or_default();
            let run = (execution.workflow_id, execution.run_id);
            if runs.contains(&run) {
                let batches = history(side, &copy).await?.batches;
                branches.push(LosingBranch {
                    cluster: side.cluster.clone(),
                    run,
                    events: batches.into_iter().flat_map(|batch| batch.events).collect(),
                });
            }
        }
        next_page = Some(page.next_page_token).filter(|token| !token.is_empty());
    }
    Ok(branches)
}

async fn history(side: &Side, copy: &ReplacedCopy) -> Result<ReplacedHistory, Status> {
    let mut encoded = Vec::new();
    for part in 0..copy.part_count {
        let request = GetReplacedCopyRequest {
            namespace: side.namespace(),
            id: copy.id.clone(),
            part,
        };
        let response = side
            .extension()
            .get_replaced_copy(local(request, READ_WITHIN))
            .await?;
        encoded.extend(response.into_inner().data);
    }
    ReplacedHistory::decode(&*encoded).map_err(|error| Status::data_loss(error.to_string()))
}
