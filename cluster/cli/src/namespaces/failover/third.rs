//! Third clusters, when the active one is gone. Each cluster sends only what it wrote itself, so what a third one has got from the
//! active one and the target has not does not reach the target by waiting.

use cluster_runtime::terminal::shell_option;
use futures::future::join_all;
use proto_failover::meridian::failover::v1::OtherReplica;
use serde::Serialize;

use super::{COMPARE_WITHIN, FailoverArgs, view};
use crate::{
    completeness::{self, Found},
    connect::Server,
};

/// A cluster of the namespace that answers, and is not the target.
pub(super) struct Living {
    cluster: String,
    is_active: bool,
    is_partial: bool,
}

/// A third cluster, compared with the target both ways.
#[derive(Debug, Serialize)]
pub(super) struct Third {
    pub cluster: String,
    pub partial: bool,
    /// What it has and the target lacks.
    pub target_lacks: Found,
    /// What the target has and it lacks.
    pub lacks: Found,
}

/// Those of the namespace's clusters that answer. The one that is taken to be active is asked, too: it may have handed the
/// namespace on without the asked cluster having heard.
pub(super) async fn living(
    args: &FailoverArgs,
    server: &Server,
    clusters: &[String],
) -> Vec<Living> {
    if clusters.len() < 3 {
        return Vec::new();
    }
    let others = clusters.iter().filter(|cluster| **cluster != args.to);
    let asked = others.map(|cluster| async move {
        let view = view::soon(server, &args.namespace, cluster).await?;
        Some(Living {
            cluster: cluster.clone(),
            is_active: view.active_cluster == *cluster,
            is_partial: view.is_partial,
        })
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Compares them with the target, unless `active` is among them and is what it is taken for. The best target comes first.
pub(super) async fn compare(
    args: &FailoverArgs,
    server: &Server,
    active: &str,
    living: Vec<Living>,
) -> Vec<Third> {
    if living
        .iter()
        .any(|one| one.is_active && one.cluster == active)
    {
        return Vec::new();
    }
    let ask = |from: &str, to: &str| {
        let question = completeness::question(&args.namespace, Some(from), to);
        completeness::ask(server, question, Some(COMPARE_WITHIN))
    };
    let compared = living.into_iter().map(|one| {
        let (there, back) = (ask(&one.cluster, &args.to), ask(&args.to, &one.cluster));
        async move {
            let (target_lacks, lacks) = tokio::join!(there, back);
            Third {
                cluster: one.cluster,
                partial: one.is_partial,
                target_lacks,
                lacks,
            }
        }
    });
    let mut thirds = join_all(compared).await;
    thirds.sort_by_key(|third| -third.lead());
    thirds
}

/// Converts the server's comparisons. The best target comes first.
pub(super) fn from_forecast(replicas: Vec<OtherReplica>) -> Vec<Third> {
    let thirds = replicas.into_iter().map(|replica| Third {
        cluster: replica.cluster,
        partial: replica.is_partial,
        target_lacks: replica
            .missing_in_target
            .map(Found::from)
            .unwrap_or_default(),
        lacks: replica
            .missing_in_replica
            .map(Found::from)
            .unwrap_or_default(),
    });
    let mut thirds: Vec<_> = thirds.collect();
    thirds.sort_by_key(|third| -third.lead());
    thirds
}

impl Third {
    /// How many runs less it would leave behind than the target; 0 where that is not known, or it is partial.
    fn lead(&self) -> i64 {
        match self.target_lacks.known && self.lacks.known && !self.partial {
            true => self.target_lacks.runs_left_behind() - self.lacks.runs_left_behind(),
            false => 0,
        }
    }

    fn lines(&self, namespace: &str, to: &str) -> Vec<String> {
        let (cluster, found) = (&self.cluster, &self.target_lacks);
        if !found.known {
            return vec![format!(
                "  third     {cluster} is reachable, but cannot be compared with {to}: {}",
                found.reason
            )];
        }
        if found.runs_left_behind() == 0 {
            return vec![format!(
                "  third     {cluster} has nothing that {to} is missing"
            )];
        }
        let back = match self.lacks.known {
            true => format!("{to} is ahead in {} runs", self.lacks.runs_left_behind()),
            false => format!(
                "cannot determine where {to} is ahead: {}",
                self.lacks.reason
            ),
        };
        let mut lines = vec![format!(
            "  third     {cluster} has more than {to} in {} of its {} runs; {back}",
            found.runs_left_behind(),
            found.checked_runs
        )];
        lines.extend(found.lines().iter().map(|l| format!("            {l}")));
        lines.push(format!(
            "            to send them, run `meridian replication repair {} {} {}`",
            shell_option("--namespace", namespace),
            shell_option("--from", cluster),
            shell_option("--to", to)
        ));
        lines
    }
}

/// What is said of them, the offer of a better target first.
pub(super) fn lines(thirds: &[Third], namespace: &str, to: &str) -> Vec<String> {
    let best = thirds.first().filter(|third| third.lead() > 0);
    let offer = best.map(|Third { cluster, .. }| {
        format!(
            "  better    {cluster} would lose less: meridian namespace failover {} {}",
            shell_option("--namespace", namespace),
            shell_option("--to", cluster)
        )
    });
    let told = thirds.iter().flat_map(|third| third.lines(namespace, to));
    offer.into_iter().chain(told).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cluster_that_is_known_to_lose_less_is_offered() {
        let found = |runs: Option<i64>| Found {
            known: runs.is_some(),
            lacking_runs: runs.unwrap_or(0),
            ..Found::default()
        };
        for (target_lacks, lacks, partial, is_offered) in [
            (Some(3), Some(2), false, true),
            (Some(2), Some(2), false, false),
            (Some(3), None, false, false),
            (None, Some(0), false, false),
            (Some(3), Some(0), true, false),
        ] {
            let third = [Third {
                cluster: "west".into(),
                partial,
                target_lacks: found(target_lacks),
                lacks: found(lacks),
            }];
            let told = lines(&third, "orders", "north");
            assert_eq!(told[0].ends_with("--to west"), is_offered, "{told:?}");
        }
    }

    #[test]
    fn suggested_commands_quote_names() {
        let found = |lacking_runs| Found {
            known: true,
            lacking_runs,
            ..Found::default()
        };
        let third = Third {
            cluster: "us west".into(),
            partial: false,
            target_lacks: found(3),
            lacks: found(0),
        };
        let text = lines(&[third], "a; b", "east").join("\n");
        assert!(
            text.contains("failover --namespace 'a; b' --to 'us west'\n"),
            "{text}"
        );
        assert!(
            text.ends_with("--namespace 'a; b' --from 'us west' --to east`"),
            "{text}"
        );
    }
}
