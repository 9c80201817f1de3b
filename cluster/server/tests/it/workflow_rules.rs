//! Workflow rules pause what they mean, also in the cluster that takes over.

use proto_messages::temporal::api::{
    rules::v1::{
        WorkflowRuleAction, WorkflowRuleSpec,
        workflow_rule_action::Variant,
        workflow_rule_spec::{ActivityStartingTrigger, Trigger},
    },
    workflow::v1::pending_activity_info::pause_info::PausedBy,
    workflowservice::v1 as api,
};
use proto_replication::temporal::server::api::adminservice::v1::{
    GetNamespaceRequest, get_namespace_request::Attributes,
};
use scenarios_sim::test_env::simulate;
use tonic::{Code, Status};

use crate::cluster::{Cluster, activity, pair, poll_request, settings, stop, until, within};

async fn create(cluster: &Cluster, id: &str, predicate: &str) -> Result<(), Status> {
    let (id, predicate) = (id.to_owned(), predicate.to_owned());
    let variant = Some(Variant::ActivityPause(Default::default()));
    let spec = WorkflowRuleSpec {
        expiration_time: (id == "expired").then(Default::default),
        id,
        trigger: Some(Trigger::ActivityStart(ActivityStartingTrigger {
            predicate,
        })),
        visibility_query: "WorkflowId = 'meant' AND ExecutionStatus = 'Running'".into(),
        actions: vec![WorkflowRuleAction { variant }],
    };
    let request = api::CreateWorkflowRuleRequest {
        namespace: "orders".into(),
        spec: Some(spec),
        ..Default::default()
    };
    cluster.workflows().create_workflow_rule(request).await?;
    Ok(())
}

#[tokio::test]
async fn rules_pause_before_an_attempt_and_after_a_failure_beyond_a_failover() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let on = settings(
        folder.path(),
        &[("frontend.workflowRulesAPIsEnabled", "true")],
    );
    let (west, east) = pair(|config| config.dynamic = on.clone()).await;
    for (id, predicate) in [
        ("expired", "Attempts > 0"),
        ("before", "ActivityType = 'charge'"),
        (
            "after",
            "ActivityState = 'Started' AND TaskQueue = 'orders'",
        ),
    ] {
        create(&west, id, predicate).await.unwrap();
    }
    for (id, wrong) in [
        ("after", "Attempts > 1"),
        ("a", "RunId = 'x'"),
        ("b", "Attempts >"),
        ("c", ""),
    ] {
        let refused = create(&west, id, wrong).await.unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument, "{wrong}");
    }
    // A cluster that asks for the namespace is told as much as one that gets its changes.
    let attributes = Some(Attributes::Namespace("orders".into()));
    let told = west
        .admin()
        .get_namespace(GetNamespaceRequest { attributes })
        .await;
    let told = told.unwrap().into_inner();
    assert_eq!(told.workflow_rules.unwrap().rules.len(), 3);
    assert!(told.task_queues.is_some());
    west.fail_over_to("east").await;
    east.pull(&west).await;

    let mut client = east.workflows();
    for workflow_id in ["meant", "other"] {
        let completed = api::RespondWorkflowTaskCompletedRequest {
            task_token: east.first_task(workflow_id).await.task_token,
            commands: vec![activity("charge"), activity("ship")],
            ..Default::default()
        };
        client
            .respond_workflow_task_completed(completed)
            .await
            .unwrap();
    }
    let worker = async {
        loop {
            let poll = api::PollActivityTaskQueueRequest {
                namespace: "orders".into(),
                task_queue: poll_request().task_queue,
                ..Default::default()
            };
            let task = client.poll_activity_task_queue(within(poll, 30_000)).await;
            let failed = api::RespondActivityTaskFailedRequest {
                task_token: task.unwrap().into_inner().task_token,
                ..Default::default()
            };
            client.respond_activity_task_failed(failed).await.unwrap();
        }
    };
    let settled = until(
        "those of one workflow are paused, the others go on",
        async || {
            let meant = east.describe("meant").await.pending_activities;
            let other = east.describe("other").await.pending_activities;
            meant.iter().all(|a| a.paused) && other.iter().all(|a| a.attempt > 2)
        },
    );
    tokio::select! {
        biased;
        () = settled => {}
        () = worker => {}
    }
    let paused = east.describe("meant").await.pending_activities.into_iter();
    let told = paused.map(|a| match a.pause_info.unwrap().paused_by {
        Some(PausedBy::Rule(rule)) => format!("{} {} {}", a.activity_id, a.attempt, rule.rule_id),
        other => panic!("{other:?}"),
    });
    assert_eq!(
        told.collect::<Vec<_>>(),
        ["charge 1 before", "ship 2 after"]
    );
    stop([west, east]).await;
}
