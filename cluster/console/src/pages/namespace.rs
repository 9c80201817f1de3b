//! One namespace: its figures, plots, preflight, workers and failover history.

use std::{collections::BTreeMap, time::Duration};

use futures::future::join_all;
use maud::{Markup, html};
use proto_failover::meridian::failover::v1::{
    ClusterFacts, GetClusterFactsRequest, ListOperationsRequest, ReadinessState,
};
use proto_messages::temporal::api::workflowservice::v1::DescribeNamespaceRequest;
use proto_replication::meridian::replication::v1::Verification;
use tonic::Status;

use super::{concurrency, operation};
use crate::{
    format,
    layout::{Page, Section},
    plot, protection,
    readiness::{Namespace, Replica},
    snapshot::{Snapshot, briefly},
    url::{self, ROOT},
    visit::Visit,
    widgets::{self, Icon, Tone},
};

const OPERATIONS_SHOWN: i32 = 10;
const QUEUES_SHOWN: usize = 50;

/// A cluster's facts. `None` if the page did not wait for them.
type Facts = Option<Result<ClusterFacts, Status>>;

pub(crate) async fn describe(visit: &Visit) -> Result<Namespace, Status> {
    let request = DescribeNamespaceRequest {
        namespace: visit.required("namespace")?.to_owned(),
        ..Default::default()
    };
    Ok(visit.call(request).await?.into())
}

pub(crate) async fn page(visit: &Visit) -> Result<Page, Status> {
    let namespace = describe(visit).await?;
    let name = &namespace.name;
    // The requested standby, else this cluster, else the first.
    let wanted = [visit.param("to"), visit.cluster()].into_iter();
    let mut standbys = wanted.filter_map(|name| namespace.standbys.iter().find(|s| *s == name));
    let Some(target) = standbys.next().or(namespace.standbys.first()) else {
        let text = format!(
            "It exists only in {}. Add a cluster with `meridian namespace update`.",
            namespace.active
        );
        let limits = concurrency::card(visit, name).await;
        let body = html! {
            (heading(name, html! {}))
            div.card { (widgets::empty(Icon::Server, "This namespace is not replicated", &text)) }
            (limits)
        };
        return Ok(Page::new(name, Section::Overview, body));
    };
    let clusters = [&namespace.active, target];
    let (snapshot, facts, limits, history) = tokio::join!(
        Snapshot::read(visit, name),
        join_all(clusters.map(|cluster| facts(visit, &namespace, cluster))),
        briefly(visit, concurrency::card(visit, name)),
        history(visit, name),
    );
    let snapshot = snapshot?;
    let replica = namespace.replica(&snapshot, target);
    let preflight = url::moving("/preflight", name, target);
    let body = html! {
        (heading(name, actions(visit, &namespace, &replica)))
        (tabs(name, "/namespace"))
        div.notices { (choice(&namespace, target)) (protection::notice(replica.status)) (findings(replica.verification)) }
        (figures(&namespace, &replica))
        (plots(visit, &namespace, target))
        // A new key discards the loaded report when the situation has changed.
        div #preflight data-load=(preflight)
            data-key={ (namespace.failover_version) " " (replica.urgency().as_str_name()) " " (replica.is_unprotected()) } {
            (widgets::card("Preflight", html! { a href=(preflight) { "Open" } },
                widgets::empty(Icon::Spinner, "Running the checks", "This compares both clusters, and changes nothing.")))
        }
        (workers(clusters, &facts, &replica))
        @if let Some(limits) = limits { (limits) }
        (history)
    };
    Ok(Page::new(name, Section::Overview, body).refreshed(snapshot.refresh()))
}

pub(crate) fn heading(name: &str, actions: Markup) -> Markup {
    widgets::heading(&[("Overview", ROOT)], html! { (name) }, actions)
}

/// The heading of a page below the namespace's.
pub(crate) fn subheading(name: &str, title: Markup, actions: Markup) -> Markup {
    widgets::heading(
        &[("Overview", ROOT), (name, &url::namespace(name))],
        title,
        actions,
    )
}

pub(crate) fn tabs(name: &str, current: &str) -> Markup {
    html! {
        nav.tabs aria-label="Namespace" {
            @for (path, title) in [("/namespace", "Status"), ("/timeline", "Timeline"), ("/protection", "Protection"), ("/ledger", "Ledger")] {
                a href=(url::page(path, &[("namespace", name)])) aria-current=[(path == current).then_some("page")] {
                    (title)
                }
            }
        }
    }
}

fn actions(visit: &Visit, namespace: &Namespace, replica: &Replica) -> Markup {
    let is_down = replica.is_stranded();
    let address = |path| url::moving(path, &namespace.name, replica.cluster);
    html! {
        @if visit.is_read_only() {
            span.state.neutral { (Icon::Lock) "Moving it needs " code { "temporal-system:admin" } }
        } @else {
            a.button.danger[is_down] href=(address("/failover")) { "Force failover…" }
            @if !is_down {
                a.button.primary[replica.is_ready()] href=(address("/switchover")) {
                    "Switch over to " (replica.cluster) "…"
                }
            }
        }
    }
}

fn choice(namespace: &Namespace, target: &str) -> Markup {
    html! {
        @if 1 < namespace.standbys.len() {
            nav.segments aria-label="Standby" {
                @for standby in &namespace.standbys {
                    a href=(url::moving("/namespace", &namespace.name, standby))
                        aria-current=[(standby == target).then_some("true")] {
                        "Standby " (standby)
                    }
                }
            }
        }
    }
}

async fn facts(visit: &Visit, namespace: &Namespace, cluster: &str) -> Facts {
    let request = GetClusterFactsRequest {
        namespace: namespace.name.clone(),
        ..Default::default()
    };
    let metadata = [("meridian-cluster", cluster)];
    let response = briefly(visit, visit.call_with(request, &metadata)).await?;
    Some(response.map(|(_, facts)| facts))
}

fn figures(namespace: &Namespace, replica: &Replica) -> Markup {
    let at_risk = match replica.window() {
        _ if replica.is_guaranteed => format!("Each write waits for {}", replica.cluster),
        Some(_) => format!(
            "Writes of this period may be missing in {}",
            replica.cluster
        ),
        None => format!("Changes that {} has not stored", replica.cluster),
    };
    let mut settings = format!("Failover version {}", namespace.failover_version);
    if let Some(phase) = &namespace.sync_phase {
        settings += &format!("; synchronous, {}", phase.name());
    }
    if let Some(timeout) = namespace.worker_reconnect_timeout {
        settings += &format!("; worker reconnect timeout {}s", timeout.as_secs_f64());
    }
    if let Some(key) = &namespace.callback_keys.signing {
        let retired = namespace.callback_keys.retired.len();
        settings += &format!("; callback key {key}, {retired} retired");
    }
    let verified = replica
        .verification
        .filter(|result| result.verified_time.is_some());
    let verified =
        verified.map(|result| format!("As of {} ago", format::wire_span(result.age.as_ref())));
    widgets::figures([
        ("Active cluster", html! { (namespace.active) }, settings),
        (
            "Protection now",
            protection::badge(replica.status),
            protection::configured(replica.status),
        ),
        (
            "Switchover",
            replica.badge(),
            format!("To move to {}", replica.cluster),
        ),
        ("Data at risk", replica.at_risk(), at_risk),
        (
            "Verification",
            replica.verified(),
            verified.unwrap_or_default(),
        ),
    ])
}

fn findings(verification: Option<&Verification>) -> Markup {
    let differs = |v: &&Verification| 0 < v.differing_runs || !v.differing_settings.is_empty();
    let Some(result) = verification.filter(differs) else {
        return html! {};
    };
    let title = format!(
        "The copies in {} and {} differ",
        result.to_cluster, result.from_cluster
    );
    widgets::notice(
        Tone::Bad,
        &title,
        html! {
            @if !result.differing_settings.is_empty() { p { "Settings: " (result.differing_settings.join(", ")) } }
            @for finding in result.findings.iter().take(5) {
                p {
                    @if let Some(run) = &finding.execution { code { (run.workflow_id) } }
                    " " (finding.kind) " in " (finding.cluster) ": " (widgets::sentence(&finding.detail))
                }
            }
            p.muted {
                (format::counted(result.differing_runs, "run")) " in all. " code { "meridian verify" } " prints the next steps."
            }
        },
    )
}

fn plots(visit: &Visit, namespace: &Namespace, target: &str) -> Markup {
    let (lag, writes) = visit
        .shared
        .series
        .read(&namespace.active, target, &namespace.id);
    let seconds = |value| format::span(Duration::from_secs_f64(value));
    let rate = |value: f64| format!("{}/s", format::number(value.round()));
    html! {
        div.columns {
            (plot::figure(&format!("Lag to {target}"), &lag, visit.now(), 0.1, seconds))
            (plot::figure(&format!("Writes in {}", namespace.active), &writes, visit.now(), 10.0, rate))
        }
    }
}

/// Shows through which of the two clusters workers poll each task queue.
fn workers(clusters: [&String; 2], facts: &[Facts], replica: &Replica) -> Markup {
    // Behind a load balancer, the server expects no worker at the standby.
    let absent = match replica.state() {
        Some(ReadinessState::Ready) => Tone::Neutral,
        _ => Tone::Warn,
    };
    let known = |side: usize| {
        facts[side]
            .iter()
            .flatten()
            .find(|f| !f.errors.contains_key("workers"))
    };
    let mut queues: BTreeMap<_, [bool; 2]> = BTreeMap::new();
    for side in 0..2 {
        for queue in known(side).into_iter().flat_map(|facts| &facts.task_queues) {
            let kind = format::words(queue.r#type().as_str_name(), "TASK_QUEUE_TYPE_");
            queues
                .entry((&queue.name, kind, &queue.build_id))
                .or_default()[side] = true;
        }
    }
    let mut queues = Vec::from_iter(queues);
    queues.sort_by_key(|(_, polled)| polled[1]);
    let cell = |side: usize, is_polled: bool| match (known(side), is_polled) {
        (None, _) => widgets::state(Tone::Unknown, "Unknown"),
        (_, true) => widgets::state(Tone::Good, "Polling"),
        (_, false) => widgets::state([Tone::Neutral, absent][side], "No worker"),
    };
    let rows = queues
        .iter()
        .take(QUEUES_SHOWN)
        .map(|((name, kind, build), polled)| {
            [
                html! { span.name { (name) } @if !build.is_empty() { small { "Build " (build) } } },
                html! { (kind) },
                cell(0, polled[0]),
                cell(1, polled[1]),
            ]
        });
    let silent = Vec::from_iter(
        (0..2)
            .filter(|side| known(*side).is_none())
            .map(|side| clusters[side].as_str()),
    );
    let body = match (queues.is_empty(), silent.is_empty()) {
        (true, true) => widgets::empty(
            Icon::List,
            "No workers",
            "No worker has polled either cluster in the last 15 seconds.",
        ),
        (true, false) => widgets::empty(
            Icon::Unknown,
            "No workers are known",
            &format!("There is no report from {}.", silent.join(" or ")),
        ),
        (false, _) => widgets::table(
            [
                "Task queue",
                "Type",
                &format!("{} (active)", clusters[0]),
                &format!("{} (standby)", clusters[1]),
            ],
            rows,
        ),
    };
    let omitted = queues.len().saturating_sub(QUEUES_SHOWN);
    widgets::card(
        "Workers",
        html! { @if 0 < omitted { (format::number(omitted)) " more not shown" } },
        body,
    )
}

async fn history(visit: &Visit, name: &str) -> Markup {
    let request = ListOperationsRequest {
        namespace: name.to_owned(),
        page_size: OPERATIONS_SHOWN,
        next_page_token: visit.param("before").to_owned(),
    };
    let body = match visit.call(request).await {
        Err(status) => widgets::failed(&status),
        Ok(page) if page.operations.is_empty() => widgets::empty(
            Icon::List,
            "No failovers",
            "Switchovers and forced failovers appear here.",
        ),
        Ok(page) => html! {
            (operation::table(name, &page.operations))
            @if !page.next_page_token.is_empty() {
                footer.pager {
                    a.button href={ (url::page("/namespace", &[("namespace", name), ("before", &page.next_page_token)])) "#history" } {
                        "Older"
                    }
                }
            }
        },
    };
    html! { div #history { (widgets::card("Failover history", html! {}, body)) } }
}
