//! The overview: the diagram, and a table of namespaces with the most urgent first.

use cluster_runtime::causes::ShownCauses;
use maud::{Markup, html};
use proto_failover::meridian::failover::v1::ProblemKind;
use proto_messages::temporal::api::workflowservice::v1::ListNamespacesRequest;
use tonic::Status;

use super::{backups, timeline};
use crate::{
    command::Command,
    diagram::diagram,
    format,
    layout::{Page, Section},
    protection,
    readiness::{Namespace, Replica},
    snapshot::Snapshot,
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
    let (snapshot, namespaces) = tokio::try_join!(Snapshot::read(visit, ""), list(visit))?;
    let mut rows = Vec::from_iter(namespaces.iter().map(|n| (n, n.worst_replica(&snapshot))));
    rows.sort_by_key(|(namespace, replica)| {
        (
            !replica.is_unprotected(),
            replica.urgency(),
            &namespace.name,
        )
    });
    let causes = &mut ShownCauses::default();
    let body = html! {
        (headline(visit, &snapshot, &rows))
        div.notices { (outages(visit, &snapshot, &rows, causes)) (warnings(&snapshot, causes)) }
        (diagram(&snapshot.topology, &snapshot.status, &namespaces))
        (namespace_table(visit, &rows))
        (backups::cards(&snapshot.status))
        (timeline::last_event(&snapshot.status))
        (Command::new(visit, "status").flag("--watch", true))
    };
    Ok(Page::new("Overview", Section::Overview, body).refreshed(snapshot.refresh()))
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

fn headline(visit: &Visit, snapshot: &Snapshot, rows: &[Row]) -> Markup {
    let replicated = count(rows, |replica| !replica.cluster.is_empty());
    let stranded = count(rows, Replica::is_stranded);
    let (tone, protection) = protection::headline(&snapshot.status.namespaces);
    let (tone, text, lead) = match protection::availability(&snapshot.status.namespaces) {
        Some((tone, title, reason)) => (
            tone,
            title.to_owned(),
            Some(format!("{reason} {protection}.")),
        ),
        None => (tone, protection, None),
    };
    let title = html! { span.headline.(tone.class()) { (tone.icon()) (text) } };
    let actions = html! {
        @if 0 < replicated && stranded == 0 && !visit.is_read_only() {
            a.button href=(url::page("/plans/new", &[])) { "Move namespaces here" }
        }
    };
    html! {
        (widgets::heading(&[], title, actions))
        @if let Some(lead) = lead { p.lead { (lead) } }
    }
}

fn outages(visit: &Visit, snapshot: &Snapshot, rows: &[Row], causes: &mut ShownCauses) -> Markup {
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
                        p { "Its newest asynchronous writes may be missing here. If it is only cut off, it may still accept writes." }
                    }
                    @if let Some(cause) = causes.shorten(cause) { (widgets::folded(&cause)) }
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

fn warnings(snapshot: &Snapshot, causes: &mut ShownCauses) -> Markup {
    // The banner of a cluster that does not respond already explains its link.
    let is_silent = |name: &str| {
        let mut peers = snapshot.topology.peers.iter().map(|peer| &peer.cluster);
        peers.any(|it| it.name == name && matches!(it.health, Health::Unreachable(_)))
    };
    let problems = snapshot
        .status
        .problems
        .iter()
        .filter(|problem| problem.kind() != ProblemKind::Link || !is_silent(&problem.cluster))
        .map(|problem| &problem.detail);
    let all = snapshot.warnings.iter().chain(problems);
    let all = Vec::from_iter(all.filter_map(|text| causes.shorten(text)));
    let (shown, more) = all.split_at(all.len().min(WARNINGS_SHOWN));
    let body = html! {
        @for text in shown { (widgets::folded(text)) }
        @if !more.is_empty() {
            details { summary { (format::number(more.len())) " more" } @for text in more { (widgets::folded(text)) } }
        }
    };
    html! {
        @if !all.is_empty() { (widgets::notice(Tone::Warn, &format::counted(all.len(), "problem"), body)) }
    }
}

fn namespace_table(visit: &Visit, all: &[Row]) -> Markup {
    let (search, show) = (visit.param("q"), visit.param("show"));
    let wanted = search.to_lowercase();
    let rows = Vec::from_iter(all.iter().filter(|(namespace, replica)| {
        namespace.name.to_lowercase().contains(&wanted)
            && (show != "attention" || replica.is_unprotected())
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
        (
            "attention",
            "Not protected",
            count(all, Replica::is_unprotected),
        ),
    ];
    let controls = html! {
        nav.segments aria-label="Filter by protection" {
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
        "Protection now",
        "Switchover",
        "Active → standby",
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
        if replica.cluster.is_empty() && !replica.is_unprotected() {
            html! { span.muted { "–" } }
        } else {
            html! { (protection::badge(replica.status)) small { (protection::configured(replica.status)) } }
        },
        html! {
            (replica.badge())
            @if let Some(status) = replica.status { (widgets::folded(&status.cause)) }
        },
        if namespace.standbys.is_empty() {
            html! { (namespace.active) }
        } else {
            widgets::route(&namespace.active, &namespace.standbys.join(", "))
        },
        replica.lag(),
        replica.at_risk(),
        replica.verified(),
    ]
}
