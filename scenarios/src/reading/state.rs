//! Reads everything that the public API can describe of the drill's namespace from one cluster's
//! own data.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use proto_messages::temporal::api::{
    enums::v1::TaskQueueType,
    nexus::v1::Endpoint,
    operatorservice::v1::{ListNexusEndpointsRequest, ListSearchAttributesRequest},
    rules::v1::WorkflowRule,
    taskqueue::v1::{TaskQueue, TaskQueueConfig},
    workflowservice::v1::{
        DescribeActivityExecutionRequest, DescribeActivityExecutionResponse,
        DescribeBatchOperationRequest, DescribeBatchOperationResponse,
        DescribeNexusOperationExecutionRequest, DescribeNexusOperationExecutionResponse,
        DescribeScheduleRequest, DescribeScheduleResponse, DescribeTaskQueueRequest,
        DescribeWorkflowExecutionRequest, DescribeWorkflowExecutionResponse,
        ListActivityExecutionsRequest, ListBatchOperationsRequest,
        ListNexusOperationExecutionsRequest, ListSchedulesRequest, ListWorkerDeploymentsRequest,
        ListWorkflowRulesRequest, PollNexusOperationExecutionRequest,
        list_worker_deployments_response::WorkerDeploymentSummary,
    },
};
use scenarios_load::{client::execution, connect::local};
use tonic::{Code, Request, Response, Status};

use super::{READ_AT_ONCE, READ_WITHIN};
use crate::{
    check::{ClusterState, RunKey},
    workload::Side,
    world,
};

/// How often a rate-limited request is retried, and the backoff.
const RETRIES: usize = 50;
const BACKOFF: Duration = Duration::from_millis(200);

/// Describes `runs` and `task_queues`, and every other object that the cluster lists.
pub(crate) async fn cluster_state(
    side: &Side,
    runs: &BTreeSet<RunKey>,
    task_queues: &BTreeSet<String>,
) -> Result<ClusterState, Status> {
    Ok(ClusterState {
        // First, because it waits.
        operations: describe_all(&operation_ids(side).await?, |run| {
            closed_operation(side, run)
        })
        .await?,
        endpoints: endpoints(side).await?,
        workflows: describe_all(runs, |run| workflow(side, run)).await?,
        activities: describe_all(&activity_ids(side).await?, |run| activity(side, run)).await?,
        batches: describe_all(&batch_ids(side).await?, |id| batch(side, id)).await?,
        ..cluster_settings(side, task_queues).await?
    })
}

/// Reads only the settings and schedules of one cluster.
pub(crate) async fn cluster_settings(
    side: &Side,
    task_queues: &BTreeSet<String>,
) -> Result<ClusterState, Status> {
    let request = ListSearchAttributesRequest {
        namespace: side.namespace(),
    };
    let attributes = read(request, async |r| {
        side.operator().list_search_attributes(r).await
    });
    Ok(ClusterState {
        cluster: side.cluster.clone(),
        namespace: world::describe(&side.client).await?,
        search_attributes: attributes.await?,
        rules: rules(side).await?,
        deployments: deployments(side).await?,
        task_queues: describe_all(task_queues, |name| task_queue(side, name)).await?,
        schedules: describe_all(&schedule_ids(side).await?, |id| schedule(side, id)).await?,
        ..ClusterState::default()
    })
}

/// Sends a request that the cluster must not forward, and retries it while it is rate limited.
async fn read<R: Clone, T>(
    request: R,
    rpc: impl AsyncFn(Request<R>) -> Result<Response<T>, Status>,
) -> Result<T, Status> {
    let mut retries = 0;
    loop {
        match rpc(local(request.clone(), READ_WITHIN)).await {
            Err(status) if status.code() == Code::ResourceExhausted && retries < RETRIES => {}
            outcome => return outcome.map(Response::into_inner),
        }
        retries += 1;
        tokio::time::sleep(BACKOFF).await;
    }
}

/// Describes each key. Objects that do not exist are left out.
async fn describe_all<K: Clone + Ord, T, F>(
    keys: &BTreeSet<K>,
    describe: impl Fn(K) -> F,
) -> Result<BTreeMap<K, T>, Status>
where
    F: Future<Output = Result<T, Status>>,
{
    let describe = &describe;
    stream::iter(keys.iter().cloned())
        .map(|key| async move {
            match describe(key.clone()).await {
                Err(status) if status.code() == Code::NotFound => Ok(None),
                outcome => outcome.map(|described| Some((key, described))),
            }
        })
        .buffer_unordered(READ_AT_ONCE)
        .try_filter_map(|found| async { Ok(found) })
        .try_collect()
        .await
}

/// Collects the items of every page. `page` returns them with the next page token.
async fn all_pages<T>(
    page: impl AsyncFn(Bytes) -> Result<(Vec<T>, Bytes), Status>,
) -> Result<Vec<T>, Status> {
    let (mut all, mut token) = (Vec::new(), Bytes::new());
    loop {
        let (items, next) = page(token).await?;
        all.extend(items);
        if next.is_empty() {
            return Ok(all);
        }
        token = next;
    }
}

async fn workflow(side: &Side, run: RunKey) -> Result<DescribeWorkflowExecutionResponse, Status> {
    let request = DescribeWorkflowExecutionRequest {
        namespace: side.namespace(),
        execution: Some(execution(&run.0, &run.1)),
    };
    read(request, async |r| {
        side.api().describe_workflow_execution(r).await
    })
    .await
}

async fn activity_ids(side: &Side) -> Result<BTreeSet<RunKey>, Status> {
    let listed = all_pages(async |next_page_token| {
        let request = ListActivityExecutionsRequest {
            namespace: side.namespace(),
            next_page_token,
            ..Default::default()
        };
        let rpc = async |r| side.api().list_activity_executions(r).await;
        let page = read(request, rpc).await?;
        Ok((page.executions, page.next_page_token))
    });
    let listed = listed.await?.into_iter();
    Ok(listed.map(|a| (a.activity_id, a.run_id)).collect())
}

async fn activity(
    side: &Side,
    (activity_id, run_id): RunKey,
) -> Result<DescribeActivityExecutionResponse, Status> {
    let request = DescribeActivityExecutionRequest {
        namespace: side.namespace(),
        activity_id,
        run_id,
        include_input: true,
        include_outcome: true,
        include_heartbeat_details: true,
        include_last_failure: true,
        ..Default::default()
    };
    read(request, async |r| {
        side.api().describe_activity_execution(r).await
    })
    .await
}

async fn operation_ids(side: &Side) -> Result<BTreeSet<RunKey>, Status> {
    let listed = all_pages(async |next_page_token| {
        let request = ListNexusOperationExecutionsRequest {
            namespace: side.namespace(),
            next_page_token,
            ..Default::default()
        };
        let rpc = async |r| side.api().list_nexus_operation_executions(r).await;
        let page = read(request, rpc).await?;
        Ok((page.operations, page.next_page_token))
    });
    let listed = match listed.await {
        // The feature is off by default.
        Err(status) if status.code() == Code::Unimplemented => Vec::new(),
        outcome => outcome?,
    };
    Ok(listed
        .into_iter()
        .map(|o| (o.operation_id, o.run_id))
        .collect())
}

/// Waits for the operation to close, because the description of an open one keeps changing.
async fn closed_operation(
    side: &Side,
    (operation_id, run_id): RunKey,
) -> Result<DescribeNexusOperationExecutionResponse, Status> {
    let request = PollNexusOperationExecutionRequest {
        namespace: side.namespace(),
        operation_id: operation_id.clone(),
        run_id: run_id.clone(),
        ..Default::default()
    };
    let rpc = async |r| side.api().poll_nexus_operation_execution(r).await;
    read(request, rpc).await?;
    let request = DescribeNexusOperationExecutionRequest {
        namespace: side.namespace(),
        operation_id,
        run_id,
        include_outcome: true,
        ..Default::default()
    };
    let rpc = async |r| side.api().describe_nexus_operation_execution(r).await;
    read(request, rpc).await
}

async fn schedule_ids(side: &Side) -> Result<BTreeSet<String>, Status> {
    let listed = all_pages(async |next_page_token| {
        let request = ListSchedulesRequest {
            namespace: side.namespace(),
            next_page_token,
            ..Default::default()
        };
        let page = read(request, async |r| side.api().list_schedules(r).await).await?;
        Ok((page.schedules, page.next_page_token))
    });
    Ok(listed.await?.into_iter().map(|s| s.schedule_id).collect())
}

async fn schedule(side: &Side, schedule_id: String) -> Result<DescribeScheduleResponse, Status> {
    let request = DescribeScheduleRequest {
        namespace: side.namespace(),
        schedule_id,
    };
    read(request, async |r| side.api().describe_schedule(r).await).await
}

async fn batch_ids(side: &Side) -> Result<BTreeSet<String>, Status> {
    let listed = all_pages(async |next_page_token| {
        let request = ListBatchOperationsRequest {
            namespace: side.namespace(),
            next_page_token,
            ..Default::default()
        };
        let page = read(request, async |r| side.api().list_batch_operations(r).await).await?;
        Ok((page.operation_info, page.next_page_token))
    });
    Ok(listed.await?.into_iter().map(|job| job.job_id).collect())
}

async fn batch(side: &Side, job_id: String) -> Result<DescribeBatchOperationResponse, Status> {
    let request = DescribeBatchOperationRequest {
        namespace: side.namespace(),
        job_id,
    };
    read(request, async |r| {
        side.api().describe_batch_operation(r).await
    })
    .await
}

async fn task_queue(side: &Side, name: String) -> Result<TaskQueueConfig, Status> {
    let request = DescribeTaskQueueRequest {
        namespace: side.namespace(),
        task_queue: Some(TaskQueue {
            name,
            ..Default::default()
        }),
        task_queue_type: TaskQueueType::Activity.into(),
        report_config: true,
        ..Default::default()
    };
    let described = read(request, async |r| side.api().describe_task_queue(r).await);
    Ok(described.await?.config.unwrap_or_default())
}

async fn rules(side: &Side) -> Result<BTreeMap<String, WorkflowRule>, Status> {
    let listed = all_pages(async |next_page_token| {
        let request = ListWorkflowRulesRequest {
            namespace: side.namespace(),
            next_page_token,
        };
        let page = read(request, async |r| side.api().list_workflow_rules(r).await).await?;
        Ok((page.rules, page.next_page_token))
    });
    let rules = match listed.await {
        // Workflow rules are disabled by default.
        Err(status) if status.code() == Code::Unimplemented => Vec::new(),
        outcome => outcome?,
    };
    let by_id = |rule: WorkflowRule| (rule.spec.clone().unwrap_or_default().id, rule);
    Ok(rules.into_iter().map(by_id).collect())
}

async fn deployments(side: &Side) -> Result<BTreeMap<String, WorkerDeploymentSummary>, Status> {
    let listed = all_pages(async |next_page_token| {
        let request = ListWorkerDeploymentsRequest {
            namespace: side.namespace(),
            next_page_token,
            ..Default::default()
        };
        let page = read(request, async |r| {
            side.api().list_worker_deployments(r).await
        })
        .await?;
        Ok((page.worker_deployments, page.next_page_token))
    });
    let listed = match listed.await {
        // Releases before 0.4.0 have no deployments.
        Err(status) if status.code() == Code::Unimplemented => Vec::new(),
        outcome => outcome?,
    };
    Ok(listed.into_iter().map(|d| (d.name.clone(), d)).collect())
}

async fn endpoints(side: &Side) -> Result<BTreeMap<String, Endpoint>, Status> {
    // A live drill creates none, and those of the user need not be equal.
    if side.is_live {
        return Ok(BTreeMap::new());
    }
    let listed = all_pages(async |next_page_token| {
        let request = ListNexusEndpointsRequest {
            next_page_token,
            ..Default::default()
        };
        let rpc = async |r| side.operator().list_nexus_endpoints(r).await;
        let page = read(request, rpc).await?;
        Ok((page.endpoints, page.next_page_token))
    });
    let listed = listed.await?.into_iter();
    Ok(listed.map(|e| (e.id.clone(), e)).collect())
}
