//! Signals that are acknowledged while a worker holds the workflow task: they are buffered, and the switchover has
//! to bring them along.

use std::{collections::BTreeSet, time::Duration};

use anyhow::Context;
use proto_messages::temporal::api::{
    history::v1::history_event::Attributes,
    taskqueue::v1::TaskQueue,
    workflowservice::v1::{PollWorkflowTaskQueueRequest, TerminateWorkflowExecutionRequest},
};
use scenarios_load::{
    client::{CALL_TIMEOUT, Client, Whose, execution},
    connect::timed,
    script::{Script, Step as ScriptStep},
};
use tokio::time::Instant;
use tonic::Code;

use super::{Done, Hands, switchover::Planned};
use crate::{
    definition::{Action, Ends, Span, SwitchoverStep, Way},
    world::NAMESPACE,
};

/// No worker polls it.
const QUEUE: &str = "held-tasks";

/// How long a workflow task may take to come.
const POLL_MAX: Duration = Duration::from_secs(30);

/// How long the standby gets to receive the signals before a forced failover.
const REPLICATION_TIME: Duration = Duration::from_secs(5);

const RETRY_EVERY: Duration = Duration::from_millis(200);

/// (workflow id, run id).
type Run = (String, String);

impl Hands<'_> {
    /// Takes workflow tasks and keeps them, signals their workflows, and has the active cluster killed as soon as the
    /// switchover is done: every acknowledged signal has to be at the target then.
    pub(super) async fn buffered_signals(
        &mut self,
        (to, kill): (&str, &str),
        max_pause: Option<Span>,
        workflows: usize,
        signals: usize,
    ) -> anyhow::Result<Done> {
        let connections = self.world.cluster(kill)?.connections();
        let client = Client::new(connections, NAMESPACE, QUEUE);
        let runs = self.keep_tasks(&client, workflows).await?;
        let mut acknowledged = BTreeSet::new();
        for (id, _) in &runs {
            for n in 0..signals {
                let name = format!("buffered-{n}");
                client.signal(id, &name, &name).await?;
                acknowledged.insert((id.clone(), name));
            }
        }
        let strike = Action::Kill {
            cluster: kill.to_owned(),
            service: None,
            count: None,
        };
        let done = match max_pause {
            Some(max_pause) => {
                let planned = Planned {
                    to,
                    ask: to,
                    max_pause,
                    ends: Ends::Done,
                    meanwhile: Some((SwitchoverStep::Done, &strike)),
                };
                self.switchover(planned).await?
            }
            None => {
                tokio::time::sleep(REPLICATION_TIME).await;
                Box::pin(self.act(&strike)).await?;
                self.failover(to, Way::Api, Ends::Done).await?
            }
        };
        let Done::Expected(true, said) = done else {
            return Ok(done);
        };
        let target = self.world.cluster(to)?.connections();
        let target = Client::new(target, NAMESPACE, QUEUE);
        // A run's first write under the new version puts the buffered events into its history.
        end(&target, &runs).await?;
        let mut repeated = 0;
        for (id, run) in &runs {
            let history = target.history(id, run, Whose::Own).await;
            let history = history.with_context(|| format!("cannot read workflow {id} on {to}"))?;
            for event in history {
                if let Some(Attributes::WorkflowExecutionSignaledEventAttributes(a)) =
                    event.attributes
                {
                    repeated += usize::from(!acknowledged.remove(&(id.clone(), a.signal_name)));
                }
            }
        }
        let all = workflows * signals;
        let text = match acknowledged.len() {
            0 if repeated > 0 => format!("{to} has {repeated} signals twice"),
            0 => format!("{to} has all {all} signals that {kill} had acknowledged and buffered"),
            missing => format!("{to} is missing {missing} of {all} acknowledged signals"),
        };
        Ok(Done::Expected(
            acknowledged.is_empty() && repeated == 0,
            format!("{said}\n{text}"),
        ))
    }

    /// Starts workflows and takes their first workflow tasks, for good.
    async fn keep_tasks(&self, client: &Client, workflows: usize) -> anyhow::Result<Vec<Run>> {
        let input = Script {
            steps: vec![ScriptStep::Signals(1)],
            ..Default::default()
        }
        .input(0);
        let mut runs = Vec::new();
        for n in 0..workflows {
            let id = format!("held-{}-{n}", self.timeline.clock().now_ms());
            let run = client.start(&id, &id, &input).await;
            let run = run.with_context(|| format!("cannot start workflow {id}"))?;
            runs.push((id, run));
        }
        for _ in 0..workflows {
            let poll = PollWorkflowTaskQueueRequest {
                namespace: NAMESPACE.to_owned(),
                task_queue: Some(TaskQueue {
                    name: QUEUE.to_owned(),
                    ..Default::default()
                }),
                identity: "keeps-its-tasks".to_owned(),
                ..Default::default()
            };
            let mut api = client.connections().api();
            let polled = api.poll_workflow_task_queue(timed(poll, POLL_MAX)).await;
            let task = polled
                .context("cannot poll for a workflow task")?
                .into_inner();
            anyhow::ensure!(
                !task.task_token.is_empty(),
                "the poll returned no workflow task"
            );
        }
        Ok(runs)
    }
}

/// Ends workflows without a worker: they must not look like ones that are stuck.
pub(super) async fn end(client: &Client, runs: &[Run]) -> anyhow::Result<()> {
    for (id, run) in runs {
        let request = TerminateWorkflowExecutionRequest {
            namespace: NAMESPACE.to_owned(),
            workflow_execution: Some(execution(id, run)),
            reason: "the drill has seen what it wanted".to_owned(),
            ..Default::default()
        };
        let mut api = client.connections().api();
        let deadline = Instant::now() + CALL_TIMEOUT;
        let ended = loop {
            let call = api.terminate_workflow_execution(timed(request.clone(), CALL_TIMEOUT));
            let result = call.await;
            // Retry as an SDK does: a host may not have loaded the new active cluster yet.
            let is_unavailable = matches!(&result, Err(s) if s.code() == Code::Unavailable);
            if !is_unavailable || Instant::now() >= deadline {
                break result;
            }
            tokio::time::sleep(RETRY_EVERY).await;
        };
        ended.with_context(|| format!("cannot terminate workflow {id}"))?;
    }
    Ok(())
}
