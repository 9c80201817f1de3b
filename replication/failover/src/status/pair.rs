//! Compares the gateways and the namespaces with what should be there. Pure.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_runtime::terminal::counted;
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{
    CertificateFacts, GatewayStatus, NamespaceStatus, PairRecord, Problem, ProblemKind, Protection,
};
use proto_ids::{ClusterName, Timestamp};
use proto_messages::time::duration_from_proto;

use super::problems::of_certificate;

const NAMES_SHOWN: usize = 3;

pub(super) fn gateway_problems(
    here: &ClusterName,
    gateways: &[GatewayStatus],
    pair: Option<&PairRecord>,
    now: Timestamp,
) -> Vec<Problem> {
    let (connected, gone): (Vec<_>, Vec<_>) = gateways.iter().partition(|it| it.is_connected);
    let absence = if !gone.is_empty() {
        let names = Vec::from_iter(gone.iter().map(|it| it.name.as_str()));
        Some(format!(
            "{} stopped calling {here} without shutting down: {}. Restart each, or check its link",
            counted(names.len(), "gateway"),
            abbreviate(&names)
        ))
    } else if connected.is_empty() && pair.is_some_and(|it| it.has_gateways) {
        Some(format!(
            "pair.toml describes a gateway, but none is connected to {here}; run gateway/start.sh"
        ))
    } else {
        None
    };
    let certificates = connected.iter().map(|gateway| CertificateFacts {
        name: format!("of gateway {}", gateway.name),
        expiry_time: (gateway.report.as_ref()).and_then(|it| it.certificate_expiry_time),
    });
    // Gateways usually share their files, so the first to expire stands for all.
    let expiring = certificates.filter(|it| it.expiry_time.is_some());
    let first = expiring.min_by_key(|it| it.expiry_time.map(|time| time.seconds));
    (absence.map(|detail| problem(ProblemKind::Gateway, here, detail)))
        .into_iter()
        .chain(first.and_then(|it| of_certificate(here, &it, now)))
        .collect()
}

/// With `is_whole`, `namespaces` has all that the cluster knows.
pub(super) fn description_problems(
    here: &ClusterName,
    pair: &PairRecord,
    namespaces: &[NamespaceStatus],
    is_whole: bool,
) -> Vec<Problem> {
    let described = pair.namespaces.iter();
    let mut described = BTreeMap::from_iter(described.map(|it| (&*it.name, it.protection())));
    let (mut unlisted, mut different) = (Vec::new(), Vec::new());
    for namespace in namespaces
        .iter()
        .filter(|it| it.namespace != "temporal-system")
    {
        match described.remove(&*namespace.namespace) {
            None => unlisted.push(&*namespace.namespace),
            Some(Protection::Unspecified) => {}
            Some(wanted) if wanted == namespace.configured() => {}
            Some(_) => different.push(&*namespace.namespace),
        }
    }
    described.retain(|_, protection| is_whole && *protection != Protection::Unspecified);
    let apply = "run `meridian pair apply`";
    let mut details = Vec::new();
    if !different.is_empty() {
        let names = abbreviate(&different);
        details.push(format!(
            "the protection of {names} differs from pair.toml; {apply}"
        ));
    }
    if !described.is_empty() {
        let names = abbreviate(&Vec::from_iter(described.into_keys()));
        details.push(format!(
            "pair.toml describes {names}, which {here} does not have; {apply}"
        ));
    }
    if !unlisted.is_empty() {
        let names = abbreviate(&unlisted);
        details.push(format!(
            "pair.toml does not describe {names}; add a [[namespace]], and {apply}"
        ));
    }
    let problem = |detail| problem(ProblemKind::Description, here, detail);
    details.into_iter().map(problem).collect()
}

/// Compares the retentions of the namespaces and of their backups.
pub(super) fn retention_problem(
    here: &ClusterName,
    pair: &PairRecord,
    namespaces: &[Arc<Namespace>],
) -> Option<Problem> {
    let differs = |wanted: Option<&_>, running: Option<Duration>| {
        wanted.is_some() && Some(duration_from_proto(wanted)) != running
    };
    let managed = (pair.namespaces.iter()).filter(|it| it.protection() != Protection::Unspecified);
    let different = managed.filter(|described| {
        namespaces.iter().any(|it| {
            it.name.as_str() == described.name
                && (differs(described.retention.as_ref(), Some(it.retention))
                    || differs(
                        described.backup_retention.as_ref(),
                        it.backup().map(|it| it.retention),
                    ))
        })
    });
    let names = Vec::from_iter(different.map(|it| it.name.as_str()));
    (!names.is_empty()).then(|| {
        let detail = format!(
            "the retention or the backup of {} differs from pair.toml; run `meridian pair apply`",
            abbreviate(&names)
        );
        problem(ProblemKind::Description, here, detail)
    })
}

fn problem(kind: ProblemKind, here: &ClusterName, detail: String) -> Problem {
    Problem {
        kind: kind.into(),
        cluster: here.to_string(),
        detail,
    }
}

fn abbreviate(names: &[&str]) -> String {
    match names.len() {
        ..=NAMES_SHOWN => names.join(", "),
        count => format!("{} and {} more", names[0], count - 1),
    }
}

#[cfg(test)]
mod tests {
    use proto_failover::meridian::failover::v1::DescribedNamespace;

    use super::*;

    #[test]
    fn each_kind_of_difference_is_one_problem() {
        use Protection::{Asynchronous, Automatic, Unspecified};
        let described = [
            ("same", Automatic),
            ("lowered", Automatic),
            ("deleted", Automatic),
            ("migrating", Unspecified),
        ];
        let namespaces = described.map(|(name, protection)| DescribedNamespace {
            name: name.into(),
            protection: protection.into(),
            ..Default::default()
        });
        let pair = PairRecord {
            namespaces: namespaces.into(),
            ..Default::default()
        };
        let running = [
            ("same", Automatic),
            ("lowered", Asynchronous),
            ("extra", Protection::None),
        ];
        let running = running.map(|(name, protection)| NamespaceStatus {
            namespace: name.into(),
            configured: protection.into(),
            ..Default::default()
        });
        let problems = description_problems(&"west".into(), &pair, &running, true);
        assert_eq!(problems.len(), 3);
        for (problem, expected) in problems.iter().zip([
            "of lowered differs",
            "describes deleted, which",
            "not describe extra;",
        ]) {
            assert!(problem.detail.contains(expected), "{problem:?}");
        }
        assert!(description_problems(&"west".into(), &pair, &running[..1], false).is_empty());
    }
}
