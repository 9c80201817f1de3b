//! The task queues of a namespace that have a concurrency limit.

use maud::{Markup, html};
use proto_messages::meridian::taskqueue::v1::{
    LimitedTaskQueue, ListConcurrencyLimitsRequest, SlotState,
};

use crate::{
    visit::Visit,
    widgets::{self, Tone},
};

const QUEUES_SHOWN: usize = 50;
const TITLE: &str = "Concurrency limits";

/// Returns nothing if the namespace has no limit.
pub(super) async fn card(visit: &Visit, namespace: &str) -> Markup {
    let request = ListConcurrencyLimitsRequest {
        namespace: namespace.to_owned(),
        task_queue: String::new(),
    };
    let listed = match visit.call(request).await {
        Ok(listed) if listed.task_queues.is_empty() => return html! {},
        Ok(listed) => listed,
        Err(status) => return widgets::card(TITLE, html! {}, widgets::failed(&status)),
    };
    let total = listed.task_queues.len();
    let aside = html! { @if QUEUES_SHOWN < total { "First " (QUEUES_SHOWN) " of " (total) } };
    let shown = listed.task_queues.into_iter().take(QUEUES_SHOWN);
    let columns = [
        "Task queue",
        "Limit",
        "Per key",
        "In use",
        "Waiting",
        "State",
    ];
    let rows = shown.map(|queue| row(queue, &listed.active_cluster));
    widgets::card(TITLE, aside, widgets::table(columns, rows))
}

fn row(queue: LimitedTaskQueue, active_cluster: &str) -> [Markup; 6] {
    let slots = queue.slots.unwrap_or_default();
    let limit = |limit: Option<u32>| html! { @if let Some(it) = limit { (it) } @else { "None" } };
    let count = |count: Option<u64>| html! { @if let Some(it) = count { (it) } @else { "–" } };
    let state = match slots.state() {
        SlotState::Enforced => widgets::state(Tone::Good, "Enforced"),
        SlotState::Counting => widgets::state(Tone::Warn, "Counting earlier attempts"),
        SlotState::Paused => widgets::state(Tone::Bad, "Paused"),
        SlotState::Standby => widgets::state(Tone::Neutral, &format!("Active in {active_cluster}")),
        SlotState::Unknown | SlotState::Unspecified => widgets::state(Tone::Unknown, "Unknown"),
    };
    [
        html! { span.name { (queue.name) } },
        limit(queue.limit),
        limit(queue.limit_per_key),
        count(slots.slots_in_use),
        count(slots.waiting_tasks),
        html! { (state) @if !slots.cause.is_empty() { small { (slots.cause) } } },
    ]
}
