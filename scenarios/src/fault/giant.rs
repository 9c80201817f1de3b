//! Grows a run with a very long history, and watches it arrive.

use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use proto_messages::{
    temporal::api::{
        command::v1::{
            Command, RecordMarkerCommandAttributes, ScheduleActivityTaskCommandAttributes,
            command::Attributes,
        },
        common::v1::ActivityType,
        enums::v1::CommandType,
        taskqueue::v1::{StickyExecutionAttributes, TaskQueue},
        workflowservice::v1::{
            PollActivityTaskQueueRequest, PollWorkflowTaskQueueRequest,
            RespondActivityTaskCompletedRequest, RespondWorkflowTaskCompletedRequest,
        },
    },
    time::duration_to_proto,
};
use scenarios_load::{
    client::{CALL_TIMEOUT, Client, Whose},
    connect::timed,
    script::{Script, payloads},
};
use tokio::time::Instant;

use super::{Done, Hands, buffered::end};
use crate::{
    definition::Share,
    giant::{GIANT, place},
    world::NAMESPACE,
};

/// Commands of each workflow task. With its own three events they make a hundred, of 95 kB.
const ACTIVITIES: usize = 20;
const MARKERS: usize = 77;
const MARKER_BYTES: usize = 1_150;
/// How long a workflow task may take to come.
const POLL_MAX: Duration = Duration::from_secs(30);
/// Pause between two looks.
const LOOK_EVERY: Duration = Duration::from_millis(100);

impl Hands<'_> {
    /// Starts the run, or wakes it, and completes so many workflow tasks.
    pub(super) async fn grow_giant(&mut self, cluster: &str, tasks: u32) -> anyhow::Result<Done> {
        let client = self.giants_client(cluster)?;
        let giant = &mut self.world.giant;
        if giant.histories.is_empty() {
            let input = Script::default().input(0);
            let started = client.start(GIANT, GIANT, &input).await;
            giant.run_id = started.context("cannot start the large workflow")?;
        } else {
            let name = format!("grow-{}", giant.histories.len());
            let signaled = client.signal(GIANT, &name, &name).await;
            signaled.context("cannot signal the large workflow")?;
        }
        complete_tasks(&client, giant.histories.len(), tasks).await?;
        let history = client.history(GIANT, &giant.run_id, Whose::Own).await;
        let history = history.context("cannot read the large workflow")?;
        let text = format!("the run has {} events in {cluster}", history.len());
        // It may go on from what a cluster had of it, but from nothing else.
        if let Some(&(_, shown)) = giant.shown.get(cluster) {
            let mut before = giant.histories.iter();
            if !before.any(|h| h.get(..shown) == history.get(..shown)) {
                let text = format!(
                    "{text}, and does not continue from the {shown} that it returned earlier"
                );
                return Ok(Done::Expected(false, text));
            }
        }
        giant.histories.push(history);
        Ok(Done::Expected(true, text))
    }

    /// Judges what all clusters that answer show of the run, until one of them has a share of its newest history.
    pub(super) async fn watch_giant(
        &mut self,
        cluster: &str,
        has: Share,
        within: Duration,
    ) -> anyhow::Result<Done> {
        let living = self.world.clusters.iter().filter(|c| !c.is_struck);
        let clients = living.map(|c| Ok((c.name.clone(), self.giants_client(&c.name)?)));
        let clients = clients.collect::<anyhow::Result<Vec<_>>>()?;
        let giant = &mut self.world.giant;
        let newest = giant
            .histories
            .last()
            .context("no earlier step has grown a large history")?;
        let whole = place(newest);
        let before = giant.shown.get(cluster).copied().unwrap_or_default();
        let begun = Instant::now();
        loop {
            for (name, client) in &clients {
                if let Err(fault) = giant.look(name, client).await {
                    return Ok(Done::Expected(false, format!("{name} {fault}")));
                }
            }
            let shown = giant.shown.get(cluster).copied().unwrap_or_default();
            let holds = match has {
                Share::More => before < shown && shown < whole,
                Share::All => shown == whole,
            };
            if holds || shown == whole || begun.elapsed() > within {
                let text = format!("{cluster} returns {} of {} events", shown.1, whole.1);
                return Ok(Done::Expected(holds, text));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Completes one of the run's activities, which shows that it goes on, and ends it.
    pub(super) async fn end_giant(&self, cluster: &str) -> anyhow::Result<()> {
        let client = self.giants_client(cluster)?;
        let mut api = client.connections().api();
        let poll = PollActivityTaskQueueRequest {
            namespace: NAMESPACE.to_owned(),
            task_queue: Some(queue(GIANT)),
            ..Default::default()
        };
        let polled = api.poll_activity_task_queue(timed(poll, POLL_MAX)).await;
        let task_token = polled
            .context("cannot poll for an activity task")?
            .into_inner()
            .task_token;
        anyhow::ensure!(
            !task_token.is_empty(),
            "the poll returned no activity task of the large workflow"
        );
        let answer = RespondActivityTaskCompletedRequest {
            namespace: NAMESPACE.to_owned(),
            task_token,
            ..Default::default()
        };
        let completed = api.respond_activity_task_completed(timed(answer, CALL_TIMEOUT));
        completed.await.context("cannot complete an activity")?;
        let run = (GIANT.to_owned(), self.world.giant.run_id.clone());
        end(&client, &[run]).await
    }

    fn giants_client(&self, cluster: &str) -> anyhow::Result<Client> {
        let connections = self.world.cluster(cluster)?.connections();
        Ok(Client::new(connections, NAMESPACE, GIANT))
    }
}

fn queue(name: &str) -> TaskQueue {
    TaskQueue {
        name: name.to_owned(),
        ..Default::default()
    }
}

/// Takes a workflow task, and has each answer bring the next one. `round` keeps the ids of activities apart.
async fn complete_tasks(client: &Client, round: usize, tasks: u32) -> anyhow::Result<()> {
    let mut api = client.connections().api();
    let poll = PollWorkflowTaskQueueRequest {
        namespace: NAMESPACE.to_owned(),
        task_queue: Some(queue(GIANT)),
        ..Default::default()
    };
    let polled = api.poll_workflow_task_queue(timed(poll, POLL_MAX)).await;
    let mut task = polled
        .context("cannot poll for a workflow task")?
        .into_inner();
    for nth in 1..=tasks {
        anyhow::ensure!(
            !task.task_token.is_empty(),
            "the poll returned no workflow task"
        );
        let answer = RespondWorkflowTaskCompletedRequest {
            namespace: NAMESPACE.to_owned(),
            task_token: task.task_token,
            commands: commands(&format!("{round}-{nth}")),
            // Or each task would bring the history from its beginning.
            sticky_attributes: Some(StickyExecutionAttributes {
                worker_task_queue: Some(queue("giant-sticky")),
                schedule_to_start_timeout: Some(duration_to_proto(Duration::from_secs(1))),
            }),
            force_create_new_workflow_task: nth < tasks,
            return_new_workflow_task: true,
            ..Default::default()
        };
        let completed = api.respond_workflow_task_completed(timed(answer, CALL_TIMEOUT));
        let completed = completed.await.context("cannot complete a workflow task")?;
        task = completed.into_inner().workflow_task.unwrap_or_default();
    }
    Ok(())
}

fn commands(task: &str) -> Vec<Command> {
    let command = |kind: CommandType, attributes| Command {
        command_type: kind.into(),
        attributes: Some(attributes),
        ..Default::default()
    };
    let activities = (0..ACTIVITIES).map(|nth| {
        let activity = ScheduleActivityTaskCommandAttributes {
            activity_id: format!("{task}-{nth}"),
            activity_type: Some(ActivityType {
                name: GIANT.to_owned(),
            }),
            task_queue: Some(queue(GIANT)),
            start_to_close_timeout: Some(duration_to_proto(Duration::from_secs(3_600))),
            ..Default::default()
        };
        command(
            CommandType::ScheduleActivityTask,
            Attributes::ScheduleActivityTaskCommandAttributes(activity),
        )
    });
    let data = payloads(Bytes::from(vec![b'1'; MARKER_BYTES]));
    let marker = RecordMarkerCommandAttributes {
        marker_name: GIANT.to_owned(),
        details: [("data".to_owned(), data)].into(),
        ..Default::default()
    };
    let marker = command(
        CommandType::RecordMarker,
        Attributes::RecordMarkerCommandAttributes(marker),
    );
    activities
        .chain(std::iter::repeat_n(marker, MARKERS))
        .collect()
}
