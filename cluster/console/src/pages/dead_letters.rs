//! This cluster's dead-letter queues, each with its oldest messages.

use maud::{Markup, html};
use proto_messages::temporal::server::api::{
    common::v1::HistoryDlqKey, enums::v1::DeadLetterQueueType,
};
use proto_replication::temporal::server::api::adminservice::v1::{
    GetDlqMessagesRequest, GetDlqTasksRequest, ListQueuesRequest,
};
use tonic::Status;

use crate::{
    command::Command,
    format,
    layout::{Page, Section},
    visit::Visit,
    widgets::{self, Icon},
};

const MESSAGES_SHOWN: i32 = 25;
const REPLICATION: i32 = 3;
/// The task categories, and their names in `meridian dlq --kind`.
const KINDS: [(i32, &str); 4] = [
    (1, "transfer"),
    (2, "timer"),
    (REPLICATION, "replication"),
    (4, "visibility"),
];

pub(crate) async fn page(visit: &Visit) -> Result<Page, Status> {
    let queues = match visit.is_read_only() {
        true => vec![html! { div.card { (widgets::needs_admin("read dead letters")) } }],
        false => queues(visit).await?,
    };
    let text = format!(
        "{} has no task that failed repeatedly. Each cluster has its own queues.",
        visit.cluster()
    );
    let body = html! {
        (widgets::heading(&[], html! { "Dead letters" }, html! {}))
        @if queues.is_empty() { div.card { (widgets::empty(Icon::Success, "No dead letters", &text)) } }
        @for queue in queues { (queue) }
        (Command::new(visit, "dlq list"))
    };
    Ok(Page::new("Dead letters", Section::DeadLetters, body))
}

async fn queues(visit: &Visit) -> Result<Vec<Markup>, Status> {
    let mut cards = Vec::new();
    let listed = visit.call(ListQueuesRequest::default()).await?.queues;
    for queue in listed.iter().filter(|queue| 0 < queue.message_count) {
        let Some((kind, key)) = parse(visit, &queue.queue_name) else {
            continue;
        };
        let title = match key.source_cluster.as_str() {
            "" => format!("{} tasks", format::capitalized(kind)),
            source => format!("Replication tasks from {source}"),
        };
        let replay = Command::new(visit, "dlq replay").option("--kind", kind);
        let replay = replay.option("--source-cluster", &key.source_cluster);
        let table = tasks(visit, key)
            .await
            .unwrap_or_else(|status| widgets::failed(&status));
        let count = format::counted(queue.message_count, "message");
        cards.push(card(&title, &count, table, &replay));
    }
    cards.extend(namespace_changes(visit).await?);
    Ok(cards)
}

/// Reads a name of the form `CATEGORY_SOURCE_TARGET_HASH`. Cluster names can contain `_`.
fn parse(visit: &Visit, name: &str) -> Option<(&'static str, HistoryDlqKey)> {
    let (category, rest) = name.split_once('_')?;
    let (task_category, kind) = KINDS
        .into_iter()
        .find(|(id, _)| category.parse() == Ok(*id))?;
    let mut key = HistoryDlqKey {
        task_category,
        ..Default::default()
    };
    if task_category == REPLICATION {
        let (clusters, _) = rest.rsplit_once('_')?;
        let here = visit.cluster();
        match clusters.strip_suffix(&format!("_{here}")) {
            Some(source) => key.source_cluster = source.to_owned(),
            // Tasks that this cluster could not send.
            None => {
                key.target_cluster = clusters.strip_prefix(&format!("{here}_"))?.to_owned();
                key.source_cluster = here.to_owned();
            }
        }
    }
    Some((kind, key))
}

fn card(title: &str, count: &str, table: Markup, replay: &Command) -> Markup {
    let body = html! { (table) div.form { p.muted { "After you have fixed the cause, retry the messages:" } (replay) } };
    widgets::card(title, html! { (count) }, body)
}

async fn tasks(visit: &Visit, key: HistoryDlqKey) -> Result<Markup, Status> {
    let request = GetDlqTasksRequest {
        dlq_key: Some(key),
        page_size: MESSAGES_SHOWN,
        ..Default::default()
    };
    let tasks = visit.call(request).await?.dlq_tasks.into_iter();
    let rows = tasks.filter_map(|task| task.metadata).map(|task| {
        [
            html! { span.name { (task.workflow_id) } small { "Message " (task.message_id) " · " (task.kind) } },
            widgets::sentence(&task.cause),
            html! {
                @if task.tried_every_seconds == 0 { "On replay" } @else { "Every\u{a0}" (task.tried_every_seconds) "\u{a0}s" }
                small { (format::counted(task.attempts, "attempt")) }
            },
            widgets::time(task.time.as_ref()),
        ]
    });
    Ok(widgets::table(
        ["Workflow", "Cause", "Retry", "Since (UTC)"],
        rows,
    ))
}

async fn namespace_changes(visit: &Visit) -> Result<Option<Markup>, Status> {
    let request = GetDlqMessagesRequest {
        r#type: DeadLetterQueueType::Namespace.into(),
        inclusive_end_message_id: i64::MAX,
        maximum_page_size: MESSAGES_SHOWN,
        ..Default::default()
    };
    let page = visit.call(request).await?;
    let rows = page.replication_tasks.iter().map(|task| {
        [
            html! { span.name { (task.source_task_id) } },
            html! { (format::words(task.task_type().as_str_name(), "REPLICATION_TASK_TYPE_")) },
            widgets::time(task.visibility_time.as_ref()),
        ]
    });
    let table = widgets::table(["Message", "Kind", "Since (UTC)"], rows);
    let bound = if page.next_page_token.is_empty() {
        ""
    } else {
        "At least "
    };
    let count = format!(
        "{bound}{}",
        format::counted(page.replication_tasks.len(), "message")
    );
    let replay = Command::new(visit, "dlq replay").option("--kind", "namespace");
    Ok((!page.replication_tasks.is_empty())
        .then(|| card("Namespace changes", &count, table, &replay)))
}
