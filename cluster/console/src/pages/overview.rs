//! The overview: the diagram, and a table of namespaces with the most urgent first.

use maud::{Markup, html};
use proto_failover::meridian::failover::v1::{GetAutomaticFailoverRequest, ReadinessState};
use proto_messages::temporal::api::workflowservice::v1::ListNamespacesRequest;
use tonic::Status;

use crate::{
    command::Command,
    diagram::diagram,
    format,
    layout::{Page, Section},
    readiness::{Namespace, Replica},
    snapshot::{Snapshot, briefly},
    topology::Health,
    url::{self, ROOT},
    visit::Visit,
    widgets::{self, Icon, Tone},
};

const ROWS: usize = 50;
const LIST_PAGE: i32 = 1_000;
const WARNINGS_SHOWN: usize = 3;

type Row<'a> = (&'a Namespace, Replica<'a>);

pub(crate) async fn page(visit: &Visit) -> Result<Page, Status> {
    let (mut snapshot, namespaces, problems) =
        tokio::try_join!(Snapshot::read(visit, ""), list(visit), problems(visit))?;
    snapshot.warnings.extend(problems);
    let mut rows = Vec::from_iter(namespaces.iter().map(|n| (n, n.worst_replica(&snapshot))));
    rows.sort_by_key(|(namespace, replica)| (replica.urgency(), &namespace.name));
    let body = html! {
        (headline(visit, &rows))
        div.notices { (outages(visit, &snapshot, &rows)) (warnings(&snapshot)) }
        (diagram(&snapshot.topology, &namespaces))
        (namespace_table(visit, &rows))
        (Command::new(visit, "replication status").flag("--watch", true))
    };
    Ok(Page::new("Overview", Section::Overview, body).refreshed(snapshot.refresh()))
}

/// Returns the problems that `meridian auto status` prints. If they are late, the refresh shows them.
async fn problems(visit: &Visit) -> Result<Vec<String>, Status> {
    let call = visit.call(GetAutomaticFailoverRequest::default());
    let response = briefly(visit, call).await.transpose()?.unwrap_or_default();
    Ok(response
        .problems
        .into_iter()
        .map(|problem| problem.detail)
        .collect())
}

async fn list(visit: &Visit) -> Result<Vec<Namespace>, Status> {
    let mut request = ListNamespacesRequest {
        page_size: LIST_PAGE,
        ..Default::default()
    };
    let mut all = Vec::new();
    loop {
        let page = visit.call(request.clone()).await?;
        all.extend(page.namespaces.into_iter().map(Namespace::from));
        if page.next_page_token.is_empty() {
            return Ok(all);
        }
        request.next_page_token = page.next_page_token;
    }
}

fn count<'a>(rows: &[Row<'a>], holds: impl Fn(&Replica<'a>) -> bool) -> usize {
    rows.iter().filter(|(_, replica)| holds(replica)).count()
}

/// Says in one sentence whether a failover is possible now.
fn headline(visit: &Visit, rows: &[Row]) -> Markup {
    let replicated = count(rows, |replica| !replica.cluster.is_empty());
    let is_in = |state| move |replica: &Replica| replica.state() == Some(state);
    let (down, stranded) = (
        count(rows, is_in(ReadinessState::ActiveDown)),
        count(rows, Replica::is_stranded),
    );
    let (ready, not_ready) = (
        count(rows, Replica::is_ready),
        count(rows, Replica::is_not_ready),
    );
    let warned = ready - count(rows, is_in(ReadinessState::Ready));
    let all = format::counted(replicated, "namespace");
    let of = |part| match part == replicated {
        true => all.clone(),
        false => format!("{} of {all}", format::number(part)),
    };
    let (tone, text) = match () {
        () if replicated == 0 => (Tone::Neutral, "No namespace is replicated".to_owned()),
        () if 0 < down => (
            Tone::Bad,
            format!("The active cluster is down for {}", of(down)),
        ),
        () if 0 < not_ready => (
            Tone::Warn,
            format!("Not ready to fail over: {}", of(not_ready)),
        ),
        () if ready < replicated => (Tone::Busy, "Waiting for the other clusters".to_owned()),
        () if 0 < warned => (
            Tone::Warn,
            format!("Ready to fail over, with warnings for {}", of(warned)),
        ),
        () => (Tone::Good, "Ready to fail over".to_owned()),
    };
    let title = html! { span.headline.(tone.class()) { (tone.icon()) (text) } };
    let actions = html! {
        @if 0 < replicated && stranded == 0 && !visit.is_read_only() {
            a.button href=(url::page("/plans/new", &[])) { "Move namespaces here" }
        }
    };
    widgets::heading(&[], title, actions)
}

fn outages(visit: &Visit, snapshot: &Snapshot, rows: &[Row]) -> Markup {
    let topology = &snapshot.topology;
    let clusters = topology
        .peers
        .iter()
        .map(|peer| &peer.cluster)
        .chain([&topology.here]);
    html! {
        @for cluster in clusters {
            @if let Health::Unreachable(cause) | Health::DatabaseDown(cause) | Health::ServiceDown(cause) = &cluster.health {
                @let name = cluster.name.as_str();
                @let is_active = rows.iter().any(|(n, replica)| n.active == name && !replica.cluster.is_empty() && !replica.is_ready());
                @let title = match cluster.health {
                    Health::Unreachable(_) => format!("{name} does not respond"),
                    Health::ServiceDown(_) => format!("{name} cannot run workflows"),
                    _ => format!("{name} cannot read its database"),
                };
                (widgets::notice(if is_active { Tone::Bad } else { Tone::Warn }, &title, html! {
                    @if is_active && name != visit.cluster() {
                        p { "Its newest writes may be missing here. If it is only cut off, it still accepts writes." }
                    }
                    p.muted { (widgets::sentence(cause)) }
                    @if is_active && name != visit.cluster() && !visit.is_read_only() {
                        a.button href=(url::page("/plans/new", &[("from", name), ("force_if_down", "on")])) {
                            "Plan a failover of all its namespaces"
                        }
                    }
                }))
            }
        }
    }
}

fn warnings(snapshot: &Snapshot) -> Markup {
    let (shown, more) = snapshot
        .warnings
        .split_at(snapshot.warnings.len().min(WARNINGS_SHOWN));
    let body = html! {
        @for warning in shown { p { (widgets::sentence(warning)) } }
        @if !more.is_empty() { p.muted { "The command below the table prints " (format::number(more.len())) " more." } }
    };
    html! {
        @if !shown.is_empty() {
            (widgets::notice(Tone::Warn, &format::counted(snapshot.warnings.len(), "warning"), body))
        }
    }
}

fn namespace_table(visit: &Visit, all: &[Row]) -> Markup {
    let (search, show) = (visit.param("q"), visit.param("show"));
    let wanted = search.to_lowercase();
    let rows = Vec::from_iter(all.iter().filter(|(namespace, replica)| {
        namespace.name.to_lowercase().contains(&wanted)
            && (show != "attention" || replica.is_not_ready())
    }));
    let pages = rows.len().div_ceil(ROWS).max(1);
    let page = visit.param("page").parse().unwrap_or(1).clamp(1, pages);
    let address = |page: usize| {
        url::page(
            "",
            &[("q", search), ("show", show), ("page", &page.to_string())],
        )
    };
    let views = [
        ("", "All", all.len()),
        ("attention", "Not ready", count(all, Replica::is_not_ready)),
    ];
    let controls = html! {
        nav.segments aria-label="Filter by readiness" {
            @for (value, name, count) in views {
                a href=(url::page("", &[("q", search), ("show", value)])) aria-current=[(value == show).then_some("true")] {
                    (name) " " span.muted { (format::number(count)) }
                }
            }
        }
        form role="search" action=(ROOT) data-filter {
            input type="hidden" name="show" value=(show);
            input #filter type="search" name="q" value=(search) placeholder="Filter by name  ( / )"
                aria-label="Filter by name" autocomplete="off";
        }
    };
    let shown = rows.iter().skip((page - 1) * ROWS).take(ROWS);
    let columns = [
        "Namespace",
        "Readiness",
        "Active",
        "Standby",
        "Lag",
        "Data at risk",
        "Verification",
    ];
    let body = html! {
        @if all.is_empty() {
            (widgets::empty(Icon::List, "No namespaces yet", "Create one with `meridian namespace register`."))
        } @else if rows.is_empty() {
            (widgets::empty(Icon::List, "No namespace matches", "Change the filter to see more."))
        } @else {
            (widgets::table(columns, shown.map(|row| cells(row))))
        }
        @if 1 < pages {
            footer.pager {
                span.muted { "Page " (page) " of " (pages) }
                @if 1 < page { a.button href=(address(page - 1)) rel="prev" { "Previous" } }
                @if page < pages { a.button href=(address(page + 1)) rel="next" { "Next" } }
            }
        }
    };
    html! { div.namespaces { (widgets::card("Namespaces", controls, body)) } }
}

fn cells((namespace, replica): &Row) -> [Markup; 7] {
    [
        html! { a.name href=(url::namespace(&namespace.name)) { (namespace.name) } },
        html! {
            (replica.badge())
            @if let Some(readiness) = replica.readiness.filter(|found| !found.cause.is_empty() && !replica.cluster.is_empty()) {
                small { (widgets::sentence(&readiness.cause)) }
            }
        },
        html! { (namespace.active) },
        html! { span.muted { @if namespace.standbys.is_empty() { "–" } (namespace.standbys.join(", ")) } },
        replica.lag(),
        replica.at_risk(),
        replica.verified(),
    ]
}
