//! The text form of `meridian status`. Its length does not grow with the number of namespaces or hosts.

use std::collections::{BTreeMap, BTreeSet};

use cluster_runtime::{causes::ShownCauses, terminal::counted};
use proto_failover::meridian::failover::v1::{Availability, ReadinessState};

use super::report::{Cluster, Event, Namespace, Report};
use crate::{output, readiness::Readiness};

const GROUPS_SHOWN: usize = 8;
const PROBLEMS_SHOWN: usize = 6;
const NAMES_SHOWN: usize = 3;
const SERVICE_COUNT: usize = 4;

pub(super) fn lines(report: &Report) -> Vec<String> {
    let groups = group(&report.namespaces);
    let causes = &mut ShownCauses::default();
    let mut sections = vec![
        Vec::from_iter(availability(report).into_iter().chain([headline(report)])),
        namespace_table(&groups),
        site_table(report, causes),
        backups(report),
        copies(report),
        problems(report, causes),
        last_event(report, causes),
        next_steps(report, &groups, causes),
    ];
    sections.retain(|section| !section.is_empty());
    sections.join(&String::new())
}

/// Says whether workflows run, by the namespaces that are worst off. "Protected" implies that.
fn availability(report: &Report) -> Option<String> {
    let worst = report
        .namespaces
        .iter()
        .min_by_key(|one| one.wire_availability)?;
    let title = match worst.wire_availability {
        Availability::Unspecified => return None,
        Availability::Running if report.is_protected => return None,
        Availability::Running => {
            return Some("RUNNING  workflows run in every namespace".to_owned());
        }
        Availability::Down => "DOWN",
        Availability::Unknown => "DOWN OR CUT OFF",
        Availability::Impaired => "IMPAIRED",
        Availability::TakenOver => "RUNNING ALONE SINCE A TAKEOVER",
        Availability::Alone => "RUNNING ALONE",
    };
    let alike = |one: &&Namespace| one.availability_detail == worst.availability_detail;
    let affected = Vec::from_iter(report.namespaces.iter().filter(alike));
    let detail = worst.availability_detail.as_deref().unwrap_or_default();
    Some(format!("{title}  {}: {detail}", names(&affected)))
}

fn headline(report: &Report) -> String {
    let needs_protection = |one: &&Namespace| !one.standbys.is_empty() || !one.is_protected;
    let total = report.namespaces.iter().filter(needs_protection).count();
    let exposed = report
        .namespaces
        .iter()
        .filter(|one| !one.is_protected)
        .count();
    let of_all = format!("of {}", counted(total, "replicated namespace"));
    match (total, exposed) {
        _ if report.namespaces.is_empty() => {
            "NO NAMESPACES  if this cluster was rebuilt, run `meridian pair apply`, or connect it to its peer again".to_owned()
        }
        (0, _) => "NOT REPLICATED  no namespace has a standby".to_owned(),
        (_, 0) => format!("PROTECTED  {total} {of_all}"),
        (_, 1) => format!("NOT PROTECTED  1 {of_all} is at risk"),
        _ => format!("NOT PROTECTED  {exposed} {of_all} are at risk"),
    }
}

/// Namespaces that differ only in their names share a group. The most urgent come first.
fn group(namespaces: &[Namespace]) -> Vec<Vec<&Namespace>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for one in namespaces {
        let worst = one.standbys.iter().map(|standby| standby.wire_state).min();
        let key = (
            one.is_protected,
            worst.is_none(),
            worst,
            cells(one),
            &one.cause,
        );
        groups.entry(key).or_default().push(one);
    }
    groups.into_values().collect()
}

fn cells(one: &Namespace) -> Vec<String> {
    // This cluster has missed the failover to that standby.
    let is_outdated = |standby: &&Readiness| standby.to.as_ref() == Some(&one.active);
    let standbys = Vec::from_iter(one.standbys.iter().filter_map(|standby| {
        if is_outdated(&standby) {
            Some(standby.from.as_str())
        } else {
            standby.to.as_deref()
        }
    }));
    let unready = one
        .standbys
        .iter()
        .filter(|standby| !is_outdated(standby))
        .filter(|standby| !standby.is_ready || standby.wire_state < ReadinessState::Warning);
    let states = Vec::from_iter(
        one.automatic_state
            .as_deref()
            .into_iter()
            .chain(unready.map(|standby| match standby.wire_state {
                // A cluster behind a broken link may well be running.
                ReadinessState::ActiveDown => "active unavailable",
                ReadinessState::StandbyDown => "standby unavailable",
                _ => &standby.state,
            })),
    );
    vec![
        one.active.clone(),
        if standbys.is_empty() {
            "-".to_owned()
        } else {
            standbys.join(", ")
        },
        one.configured.clone(),
        if states.is_empty() {
            one.current.clone()
        } else {
            format!("{} ({})", one.current, states.join(", ").replace('_', " "))
        },
    ]
}

fn namespace_table(groups: &[Vec<&Namespace>]) -> Vec<String> {
    if groups.is_empty() {
        return Vec::new();
    }
    let rows = groups
        .iter()
        .take(GROUPS_SHOWN)
        .map(|group| [vec![names(group)], cells(group[0])].concat());
    let mut lines = output::table(
        &["namespace", "active", "standby", "configured", "now"],
        rows,
    );
    lines.extend(omitted(
        groups.iter().skip(GROUPS_SHOWN).map(Vec::len).sum(),
    ));
    lines
}

fn site_table(report: &Report, causes: &mut ShownCauses) -> Vec<String> {
    let errors = report.clusters.iter().map(|cluster| &cluster.error);
    for error in errors
        .chain(report.witness.iter().map(|it| &it.error))
        .flatten()
    {
        causes.shorten(error);
    }
    let clusters = report.clusters.iter().map(|cluster| {
        let here = if cluster.name == report.cluster {
            " (here)"
        } else {
            ""
        };
        vec![
            format!("{}{here}", cluster.name),
            cluster.state.clone(),
            cluster.error.clone().unwrap_or_else(|| hosts(cluster)),
        ]
    });
    let witness = report.witness.iter().map(|witness| {
        let (state, detail) = match &witness.error {
            None => ("serving", &witness.address),
            Some(error) => ("unknown", error),
        };
        vec!["the witness".to_owned(), state.to_owned(), detail.clone()]
    });
    output::table(
        &["site", "state", "hosts"],
        clusters.chain(witness).chain(gateway_rows(report)),
    )
}

/// Gateways that reach the same clusters share a row.
fn gateway_rows(report: &Report) -> Vec<Vec<String>> {
    let clusters = &report.clusters;
    let mut by_clusters = BTreeMap::<_, Vec<_>>::new();
    for name in BTreeSet::from_iter(clusters.iter().flat_map(|cluster| &cluster.gateways)) {
        let reached = clusters
            .iter()
            .filter(|cluster| cluster.gateways.contains(name));
        let reached = Vec::from_iter(reached.map(|cluster| cluster.name.as_str()));
        by_clusters.entry(reached).or_default().push(name.as_str());
    }
    let reporting = clusters
        .iter()
        .filter(|cluster| cluster.error.is_none())
        .count();
    let rows = by_clusters.into_iter().map(|(reached, names)| {
        let state = if reached.len() == clusters.len() {
            "connected".to_owned()
        } else if reached.len() == reporting {
            // Nothing is known about its connections to the silent clusters.
            format!("connected to {}", reached.join(", "))
        } else {
            format!("only to {}", reached.join(", "))
        };
        let known = report
            .gateways
            .iter()
            .filter(|it| names.contains(&it.name.as_str()));
        let releases =
            BTreeSet::from_iter(known.map(|it| it.release.as_deref().unwrap_or("0.6.0")));
        let mut hosts = abbreviate(&names);
        if !releases.is_empty() {
            hosts += &format!("; release {}", abbreviate(&Vec::from_iter(releases)));
        }
        vec![counted(names.len(), "gateway"), state, hosts]
    });
    rows.collect()
}

fn hosts(cluster: &Cluster) -> String {
    let mut by_services = BTreeMap::<_, Vec<_>>::new();
    for host in &cluster.hosts {
        by_services
            .entry(&host.services)
            .or_default()
            .push(host.address.as_str());
    }
    let groups = by_services
        .into_iter()
        .map(|(services, addresses)| match services.len() {
            SERVICE_COUNT => abbreviate(&addresses),
            _ => format!("{}: {}", services.join("+"), abbreviate(&addresses)),
        });
    Vec::from_iter(groups).join("; ")
}

/// Those that are behind come first.
fn backups(report: &Report) -> Vec<String> {
    let mut backups = Vec::from_iter(&report.backups);
    backups.sort_by_key(|backup| backup.is_current);
    let shown = backups
        .iter()
        .take(NAMES_SHOWN)
        .flat_map(|backup| backup.lines());
    let more = backups.len().saturating_sub(NAMES_SHOWN);
    titled("Backups", shown.chain(omitted(more)))
}

fn copies(report: &Report) -> Vec<String> {
    let shown = report
        .copies
        .iter()
        .take(NAMES_SHOWN)
        .map(|copy| copy.line());
    let more = report.copies.len().saturating_sub(NAMES_SHOWN);
    titled("Copies", shown.chain(omitted(more)))
}

fn problems(report: &Report, causes: &mut ShownCauses) -> Vec<String> {
    let shown = report.problems.iter().take(PROBLEMS_SHOWN);
    let shown = shown.filter_map(|problem| Some(format!("  {}", causes.shorten(&problem.detail)?)));
    let more = report.problems.len().saturating_sub(PROBLEMS_SHOWN);
    titled("Problems", shown.chain(omitted(more)))
}

fn last_event(report: &Report, causes: &mut ShownCauses) -> Vec<String> {
    let event = report.last_event.as_ref();
    let event = event.map_or_else(Vec::new, |event| describe(event, causes));
    let error = report
        .events_error
        .iter()
        .filter_map(|error| causes.shorten(&format!("  some events could not be read: {error}")));
    titled("Last event", event.into_iter().chain(error))
}

fn describe(event: &Event, causes: &mut ShownCauses) -> Vec<String> {
    let Event {
        namespace,
        from,
        to,
        actor,
        ..
    } = event;
    let what = match event.kind.as_str() {
        "automatic" => format!("automatic failover of {namespace} from {from} to {to}"),
        "continue_alone" => format!("{from} continued {namespace} without its standby"),
        "observed_automatic" => format!("{to} would have taken over {namespace}"),
        "observed_continue_alone" => {
            format!("{from} would have continued {namespace} without its standby")
        }
        "switchover" => format!("switchover of {namespace} from {from} to {to}, by {actor}"),
        _ => format!("failover of {namespace} from {from} to {to}, by {actor}"),
    };
    let summary = format!(
        "  {} ago: {what} ({})",
        output::age(event.age_ms),
        event.outcome.replace('_', " ")
    );
    // The reason for a takeover has one clause for each observation, often with the same cause.
    let reasons = event.reason.iter().chain(&event.detail).map(|reason| {
        let clauses = reason.split("; ");
        let clauses = Vec::from_iter(clauses.filter_map(|clause| causes.shorten(clause)));
        clauses.join("; ")
    });
    let reasons = reasons.filter(|reason| !reason.is_empty());
    let reasons = reasons.map(|reason| format!("    {reason}"));
    [summary].into_iter().chain(reasons).collect()
}

fn next_steps(
    report: &Report,
    groups: &[Vec<&Namespace>],
    causes: &mut ShownCauses,
) -> Vec<String> {
    let mut lines = Vec::new();
    for group in groups.iter().take(GROUPS_SHOWN) {
        let Some(cause) = &group[0].cause else {
            continue;
        };
        let new = causes.shorten(cause);
        lines.push(format!(
            "  {}: {}",
            names(group),
            new.as_deref().unwrap_or("see above")
        ));
        // Whether writes continue, or a takeover is coming, decides how urgent the remedy is.
        let automatic = group[0]
            .automatic_detail
            .iter()
            .filter(|detail| !cause.contains(*detail))
            .filter_map(|detail| causes.shorten(detail));
        lines.extend(
            automatic
                .chain(group[0].remedy.clone())
                .map(|line| format!("    {line}")),
        );
        let names_one = (group[0].remedy.as_ref()).is_some_and(|it| it.contains("--namespace"));
        if names_one && 1 < group.len() {
            lines.push(format!(
                "    Do that for each of these {} namespaces",
                group.len()
            ));
        }
    }
    if !report.connection.is_empty() && lines.iter().any(|line| line.contains("`meridian ")) {
        let (cluster, flags) = (&report.cluster, &report.connection);
        lines.push(format!(
            "  To run a command against {cluster}, add: {flags}"
        ));
    }
    titled("What to do", lines.into_iter())
}

fn titled(title: &str, lines: impl Iterator<Item = String>) -> Vec<String> {
    let mut lines = Vec::from_iter(lines);
    if !lines.is_empty() {
        lines.insert(0, title.to_owned());
    }
    lines
}

fn names(group: &[&Namespace]) -> String {
    abbreviate(&Vec::from_iter(
        group.iter().map(|one| one.namespace.as_str()),
    ))
}

fn abbreviate(names: &[&str]) -> String {
    match names.len() {
        ..=NAMES_SHOWN => names.join(", "),
        count => format!("{} and {} more", names[0], count - 1),
    }
}

fn omitted(count: usize) -> Option<String> {
    (0 < count).then(|| format!("  and {count} more; --output json lists all"))
}
