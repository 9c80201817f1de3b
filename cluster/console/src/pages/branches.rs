//! The winning and the losing branches of a run, side by side. Payloads are not shown.

use maud::{Markup, html};
use proto_failover::meridian::failover::v1::{GetLedgerRequest, LedgerEntry};
use proto_messages::{
    Wire,
    temporal::api::{
        common::v1::WorkflowExecution,
        history::v1::{History, HistoryEvent, history_event::Attributes},
    },
    time,
};
use proto_replication::temporal::server::api::adminservice::v1::{
    DescribeMutableStateRequest, GetWorkflowExecutionRawHistoryV2Request,
};
use replication_ndc::rejoin::{Lacking, Run};
use tonic::{Code, Status};

use super::{ledger, namespace};
use crate::{
    command::Command,
    format,
    layout::{Page, Section},
    url::{self, ROOT},
    visit::Visit,
    widgets::{self, Icon, Tone},
};

/// Batches of events that are read of each branch.
const BATCHES_MAX: i32 = 100;
/// Pages of the ledger that are searched for the run's entries.
const LEDGER_PAGES_MAX: usize = 40;

/// The first events of a branch after the fork.
struct Branch {
    events: Vec<HistoryEvent>,
    has_more: bool,
}

pub(crate) async fn page(visit: &Visit) -> Result<Page, Status> {
    let name = visit.required("namespace")?;
    let execution = WorkflowExecution {
        workflow_id: visit.required("workflow_id")?.to_owned(),
        run_id: visit.param("run_id").to_owned(),
    };
    let content = match visit.is_read_only() {
        true => Ok(html! { div.card { (widgets::needs_admin("read a run's losing branches")) } }),
        false => forks(visit, &execution).await,
    };
    let content = content.unwrap_or_else(|status| {
        html! {
            div.card {
                @if status.code() == Code::NotFound {
                    (widgets::empty(Icon::Unknown, "This cluster has no such run",
                        "A losing branch is deleted with its run. Its ledger entries stay."))
                } @else { (widgets::failed(&status)) }
            }
        }
    });
    let ledger = url::page("/ledger", &[("namespace", name)]);
    let parents = [
        ("Overview", ROOT),
        (name, &url::namespace(name)),
        ("Ledger", &ledger),
    ];
    let command = Command::new(visit, "ledger branch")
        .option("--namespace", name)
        .option("--workflow-id", &execution.workflow_id)
        .option("--run-id", &execution.run_id);
    let body = html! {
        (widgets::heading(&parents, html! { (execution.workflow_id) }, html! { span.time { (execution.run_id) } }))
        (content)
        (command)
    };
    Ok(Page::new(
        format!("Branches of {}", execution.workflow_id),
        Section::Overview,
        body,
    ))
}

async fn forks(visit: &Visit, execution: &WorkflowExecution) -> Result<Markup, Status> {
    let namespace = namespace::describe(visit).await?;
    let request = DescribeMutableStateRequest {
        namespace: namespace.name.clone(),
        execution: Some(execution.clone()),
        ..Default::default()
    };
    let run = Run::from(
        visit
            .call(request)
            .await?
            .database_mutable_state
            .unwrap_or_default(),
    );
    let forks = run.losing_branches();
    if forks.is_empty() {
        let text = "Its history did not fork. The ledger shows whether the whole run was kept or lost to another run.";
        return Ok(
            html! { div.card { (widgets::empty(Icon::List, "This run has no losing branch", text)) } },
        );
    }
    let entries = entries(visit, &namespace.name, &run).await?;
    let mut shown = Vec::new();
    for fork in &forks {
        // Both ends are exclusive. Without an end, the request reads the current branch.
        let winning = GetWorkflowExecutionRawHistoryV2Request {
            namespace_id: namespace.id.clone(),
            execution: Some(WorkflowExecution {
                run_id: run.run_id.clone(),
                ..execution.clone()
            }),
            start_event_id: fork.shared.event_id.get(),
            start_event_version: fork.shared.version.get(),
            maximum_page_size: BATCHES_MAX,
            ..Default::default()
        };
        let losing = GetWorkflowExecutionRawHistoryV2Request {
            end_event_id: fork.last.event_id.get() + 1,
            end_event_version: fork.last.version.get(),
            ..winning.clone()
        };
        let (winning, losing) = tokio::try_join!(read(visit, winning), read(visit, losing))?;
        shown.push(side_by_side(fork, &winning, &losing, &entries));
    }
    Ok(html! { @for fork in shown { (fork) } })
}

async fn read(
    visit: &Visit,
    request: GetWorkflowExecutionRawHistoryV2Request,
) -> Result<Branch, Status> {
    let shared = request.start_event_id;
    let page = visit.call(request).await?;
    let mut events = Vec::new();
    for batch in page.history_batches {
        let batch =
            History::from_wire(batch.data).map_err(|error| Status::data_loss(error.to_string()))?;
        events.extend(
            batch
                .events
                .into_iter()
                .filter(|event| shared < event.event_id),
        );
    }
    let has_more = !page.next_page_token.is_empty();
    Ok(Branch { events, has_more })
}

async fn entries(visit: &Visit, namespace: &str, run: &Run) -> Result<Vec<LedgerEntry>, Status> {
    let mut request = GetLedgerRequest {
        namespace: namespace.to_owned(),
        workflow_id: run.workflow_id.clone(),
        ..Default::default()
    };
    let mut entries = Vec::new();
    for _ in 0..LEDGER_PAGES_MAX {
        let page = visit.call(request.clone()).await?;
        entries.extend(
            page.entries
                .into_iter()
                .filter(|entry| entry.run_id == run.run_id),
        );
        if page.next_page_token.is_empty() {
            break;
        }
        request.next_page_token = page.next_page_token;
    }
    Ok(entries)
}

fn side_by_side(
    fork: &Lacking,
    winning: &Branch,
    losing: &Branch,
    entries: &[LedgerEntry],
) -> Markup {
    let origin = |event: &HistoryEvent| {
        html! {
            @for entry in entries.iter().filter(|e| e.reapplied_event_id == event.event_id && e.reapplied_run_id == e.run_id) {
                (widgets::badge(Tone::Good, &format!("From losing event {}", entry.event_id)))
            }
        }
    };
    let fate = |event: &HistoryEvent| {
        html! {
            @for entry in entries.iter().filter(|e| (e.event_id, e.version) == (event.event_id, event.version)) {
                (ledger::disposition(entry))
            }
        }
    };
    html! {
        div.fork {
            p.trunk { "Both branches share the history up to event " strong { (fork.shared.event_id.get()) } }
            div.columns {
                (widgets::card("Winning branch", widgets::state(Tone::Good, "The workflow continues here"),
                    events(winning, &origin)))
                (widgets::card("Losing branch", widgets::state(Tone::Neutral, "Kept for reference"), events(losing, &fate)))
            }
        }
    }
}

fn events(branch: &Branch, note: &dyn Fn(&HistoryEvent) -> Markup) -> Markup {
    html! {
        ol.events {
            @for event in &branch.events {
                li {
                    span.event-id { (event.event_id) }
                    div {
                        (format::words(event.event_type().as_str_name(), "EVENT_TYPE_"))
                        @if let Some(name) = event_name(event) { " " code { (name) } }
                        small {
                            (format::strftime(time::from_proto(&event.event_time.unwrap_or_default()), "%H:%M:%S%.3f"))
                            " UTC · version " (event.version)
                        }
                    }
                    (note(event))
                }
            }
        }
        @if branch.has_more { footer.pager { span.muted { "Later events are not shown." } } }
    }
}

fn event_name(event: &HistoryEvent) -> Option<&str> {
    Some(match event.attributes.as_ref()? {
        Attributes::WorkflowExecutionSignaledEventAttributes(signal) => &signal.signal_name,
        Attributes::ActivityTaskScheduledEventAttributes(activity) => {
            &activity.activity_type.as_ref()?.name
        }
        Attributes::TimerStartedEventAttributes(timer) => &timer.timer_id,
        Attributes::TimerFiredEventAttributes(timer) => &timer.timer_id,
        Attributes::StartChildWorkflowExecutionInitiatedEventAttributes(child) => {
            &child.workflow_id
        }
        _ => return None,
    })
}
