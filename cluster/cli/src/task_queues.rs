//! `meridian task-queue`: the concurrency limits of activity task queues, and their slots in use.

use std::{process::ExitCode, time::Duration};

use anyhow::Context;
use clap::{Args, Subcommand, builder::NonEmptyStringValueParser};
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use namespaces_keys::KeyLimitSetting;
use proto_ids::WorkflowId;
use proto_messages::{
    meridian::taskqueue::v1::{
        LimitedTaskQueue, ListConcurrencyLimitsRequest, ListConcurrencyLimitsResponse, SlotState,
    },
    temporal::api::{
        enums::v1::TaskQueueType,
        namespace::v1::UpdateNamespaceInfo,
        taskqueue::v1::ConcurrencyLimit,
        workflowservice::v1::{
            UpdateNamespaceRequest, UpdateTaskQueueConfigRequest,
            update_task_queue_config_request::ConcurrencyLimitUpdate,
        },
    },
};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::{GlobalArgs, connect::Server, output};

/// A standby that forwards a change of the total shows it only when it has replicated back.
const SHOWN_WITHIN: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Commands on task queues.
#[derive(Clone, Debug, Subcommand)]
pub enum TaskQueueCommand {
    /// Set or remove the concurrency limits of an activity task queue.
    ///
    /// A limit applies to the started activity attempts of all workers and versions. Lowering it
    /// ends no attempt. A limit that you do not name stays as it is.
    Limit(LimitArgs),
    /// Show the task queues that have a concurrency limit, their slots in use and waiting tasks.
    Describe(DescribeArgs),
}

/// The new limits of a task queue.
#[derive(Clone, Debug, Args)]
pub struct LimitArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Task queue name.
    #[arg(long, short, value_parser = NonEmptyStringValueParser::new())]
    pub task_queue: String,
    /// The most started attempts of the whole task queue, or `off`. 0 starts none.
    #[arg(long, value_name = "COUNT", value_parser = parse_total, required_unless_present = "per_key")]
    pub total: Option<TotalLimit>,
    /// The most started attempts of each fairness key, or `off`. Tasks without a key share one.
    #[arg(long, value_name = "COUNT")]
    pub per_key: Option<KeyLimitSetting>,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// The task queues to describe.
#[derive(Clone, Debug, Args)]
pub struct DescribeArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Show only this task queue, with up to 100 activities that hold its slots.
    #[arg(long, short, value_parser = NonEmptyStringValueParser::new())]
    pub task_queue: Option<String>,
    /// Where and how. Name a frontend of the cluster where the namespace is active.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// The value of `--total`.
#[derive(Clone, Copy, Debug)]
pub enum TotalLimit {
    /// No limit.
    Off,
    /// The most started attempts.
    Attempts(i32),
}

#[derive(Debug, Serialize)]
struct Report {
    namespace: String,
    active_cluster: String,
    task_queues: Vec<Shown>,
}

#[derive(Debug, Serialize)]
struct Shown {
    name: String,
    limit: Option<u32>,
    limit_per_key: Option<u32>,
    /// `enforced`, `counting`, `paused`, `standby` or `unknown`.
    state: String,
    cause: Option<String>,
    slots_in_use: Option<u64>,
    keys_at_limit: Option<u64>,
    waiting_tasks: Option<u64>,
    holders: Vec<Holder>,
}

#[derive(Debug, Serialize)]
struct Holder {
    fairness_key: String,
    /// Unset for a standalone activity.
    workflow_id: Option<String>,
    run_id: String,
    /// Empty while the attempt is being started.
    activity_id: String,
    is_paused: bool,
}

fn parse_total(text: &str) -> Result<TotalLimit, &'static str> {
    match text.parse() {
        Ok(count) if 0 <= count => Ok(TotalLimit::Attempts(count)),
        _ if text == "off" => Ok(TotalLimit::Off),
        _ => Err("expected off, or a whole number from 0 to 2147483647"),
    }
}

pub(crate) async fn run(command: TaskQueueCommand) -> anyhow::Result<ExitCode> {
    match command {
        TaskQueueCommand::Limit(args) => limit(args).await?,
        TaskQueueCommand::Describe(mut args) => {
            args.global.connect.resolve_namespace(&mut args.namespace)?;
            let server = args.global.connect.connect().await?;
            let report = list(&server, &args.namespace, args.task_queue.as_deref()).await?;
            (args.global.output).print(&report, |it| it.lines(args.task_queue.as_deref()))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn limit(mut args: LimitArgs) -> anyhow::Result<()> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let task_queue = Some(args.task_queue.as_str());
    // An older server would store the limit per key, and ignore it.
    list(&server, &args.namespace, task_queue).await?;
    if let Some(total) = args.total {
        let updated = server
            .workflow()
            .update_task_queue_config(args.total_update(total))
            .await;
        updated.context(server.cannot(&format!("limit task queue {}", args.task_queue)))?;
    }
    if let Some(per_key) = args.per_key {
        let request = UpdateNamespaceRequest {
            namespace: args.namespace.to_string(),
            update_info: Some(UpdateNamespaceInfo {
                data: per_key.to_data(&args.task_queue),
                ..Default::default()
            }),
            ..Default::default()
        };
        let updated = server.workflow().update_namespace(request).await;
        let action = match args.total {
            Some(_) => "set --per-key, although --total is set",
            None => "set --per-key",
        };
        updated.context(server.cannot(action))?;
    }
    let deadline = Instant::now() + SHOWN_WITHIN;
    let mut report = list(&server, &args.namespace, task_queue).await?;
    while !args.is_shown_in(&report) {
        anyhow::ensure!(
            Instant::now() < deadline,
            "the change was accepted, but {} shows other limits; check them in cluster {}",
            server.address(),
            report.active_cluster
        );
        sleep(POLL_INTERVAL).await;
        report = list(&server, &args.namespace, task_queue).await?;
    }
    args.global.output.print(&report, |report| {
        let mut lines = report.lines(task_queue);
        // Any name is valid, so a mistyped one would look like a task queue that is protected.
        if report.task_queues.iter().any(Shown::is_idle) {
            lines.push("this task queue has no tasks now; if it should, check its name".into());
        }
        lines
    })
}

impl LimitArgs {
    fn is_shown_in(&self, report: &Report) -> bool {
        let shown = report.task_queues.first().and_then(|queue| queue.limit);
        self.total.is_none_or(|total| match total {
            TotalLimit::Off => shown.is_none(),
            TotalLimit::Attempts(count) => shown == Some(count.unsigned_abs()),
        })
    }

    fn total_update(&self, total: TotalLimit) -> UpdateTaskQueueConfigRequest {
        UpdateTaskQueueConfigRequest {
            namespace: self.namespace.to_string(),
            identity: self.global.connect.caller(),
            task_queue: self.task_queue.clone(),
            task_queue_type: TaskQueueType::Activity.into(),
            update_queue_concurrency_limit: Some(ConcurrencyLimitUpdate {
                concurrency_limit: match total {
                    TotalLimit::Off => None,
                    TotalLimit::Attempts(concurrent_tasks) => {
                        Some(ConcurrencyLimit { concurrent_tasks })
                    }
                },
                reason: self.global.connect.reason.clone(),
            }),
            ..Default::default()
        }
    }
}

async fn list(
    server: &Server,
    namespace: &str,
    task_queue: Option<&str>,
) -> anyhow::Result<Report> {
    let request = ListConcurrencyLimitsRequest {
        namespace: namespace.to_owned(),
        task_queue: task_queue.unwrap_or_default().to_owned(),
    };
    let listed = server.task_queues().list_concurrency_limits(request).await;
    let listed =
        listed.map_err(|it| server.error_since("0.7.0", "read the concurrency limits", it));
    let ListConcurrencyLimitsResponse {
        task_queues,
        active_cluster,
    } = listed?.into_inner();
    Ok(Report {
        namespace: namespace.to_owned(),
        active_cluster,
        task_queues: task_queues.into_iter().map(Shown::from).collect(),
    })
}

impl From<LimitedTaskQueue> for Shown {
    fn from(queue: LimitedTaskQueue) -> Self {
        let slots = queue.slots.unwrap_or_default();
        Self {
            name: queue.name,
            limit: queue.limit,
            limit_per_key: queue.limit_per_key,
            state: state_name(slots.state()),
            cause: (!slots.cause.is_empty()).then_some(slots.cause),
            slots_in_use: slots.slots_in_use,
            keys_at_limit: slots.keys_at_limit,
            waiting_tasks: slots.waiting_tasks,
            holders: Vec::from_iter(slots.holders.into_iter().map(|holder| {
                Holder {
                    fairness_key: holder.fairness_key,
                    workflow_id: (WorkflowId::new(holder.workflow_id.as_str())
                        .activity_id()
                        .is_none())
                    .then_some(holder.workflow_id),
                    run_id: holder.run_id,
                    activity_id: holder.activity_id,
                    is_paused: holder.is_paused,
                }
            })),
        }
    }
}

fn state_name(state: SlotState) -> String {
    output::enum_name(state.as_str_name(), "SLOT_STATE_")
}

impl Report {
    fn lines(&self, task_queue: Option<&str>) -> Vec<String> {
        let namespace = &self.namespace;
        if self.task_queues.is_empty() {
            return vec![match task_queue {
                Some(name) => format!("task queue {name} of {namespace} has no concurrency limit"),
                None => format!("no task queue of {namespace} has a concurrency limit"),
            }];
        }
        let header = [
            "task queue",
            "limit",
            "per key",
            "in use",
            "keys at limit",
            "waiting",
            "state",
        ];
        let mut lines = output::table(&header, self.task_queues.iter().map(Shown::row));
        for queue in &self.task_queues {
            if let Some(cause) = &queue.cause {
                lines.push(format!("{} is {}: {cause}", queue.name, queue.state));
            }
            lines.extend(queue.holder_lines());
        }
        let has_state = |state| {
            self.task_queues
                .iter()
                .any(|it| it.state == state_name(state))
        };
        if has_state(SlotState::Counting) {
            lines.push("counting: attempts that started before the limit may be missing".into());
        }
        if has_state(SlotState::Standby) {
            let active = &self.active_cluster;
            lines.push(format!(
                "to see the slots, point --address at cluster {active}"
            ));
        }
        lines
    }
}

impl Shown {
    fn is_idle(&self) -> bool {
        self.slots_in_use == Some(0) && self.waiting_tasks == Some(0)
    }

    fn row(&self) -> Vec<String> {
        let limit = |limit: Option<u32>| limit.map_or("off".to_owned(), |it| it.to_string());
        let count = |count: Option<u64>| count.map_or("-".to_owned(), |it| it.to_string());
        vec![
            self.name.clone(),
            limit(self.limit),
            limit(self.limit_per_key),
            count(self.slots_in_use),
            count(self.keys_at_limit),
            count(self.waiting_tasks),
            self.state.clone(),
        ]
    }

    fn holder_lines(&self) -> Vec<String> {
        if self.holders.is_empty() {
            return Vec::new();
        }
        let header = [
            "fairness key",
            "workflow id",
            "run id",
            "activity id",
            "paused",
        ];
        let rows = self.holders.iter().map(|holder| {
            vec![
                holder.fairness_key.clone(),
                holder.workflow_id.as_deref().unwrap_or("-").to_owned(),
                holder.run_id.clone(),
                holder.activity_id.clone(),
                if holder.is_paused { "yes" } else { "no" }.to_owned(),
            ]
        });
        [vec![String::new()], output::table(&header, rows)].concat()
    }
}
