//! Reports an unfinished move, which continues only while its command runs. Pure.

use namespaces::{MoveStage, Namespace};
use proto_failover::meridian::failover::v1::{Problem, ProblemKind};
use proto_ids::{ClusterName, Timestamp};
use proto_messages::time;

pub(super) fn problem(here: &ClusterName, namespace: &Namespace) -> Option<Problem> {
    let unfinished = namespace.unfinished_move()?;
    let (name, active) = (&namespace.name, &namespace.active_cluster);
    let sources = unfinished.sources().join(" and ");
    let targets = unfinished.targets().join(" and ");
    let mut detail = match unfinished.stage {
        MoveStage::Copying => format!("{name} is moving from {sources} to {targets}"),
        _ if unfinished.sources().contains(&active.to_string()) => format!(
            "{name} has failed over to {active} during its move to {targets}, so either repeat that move or reverse it"
        ),
        MoveStage::Keeping(until) => {
            let until = time::to_proto(Timestamp::from_millis(until.saturating_mul(1_000)));
            format!(
                "{name} has moved to {targets}, and stays replicated to {sources} until {until}"
            )
        }
        MoveStage::Freeing(_) => {
            format!("{name} has moved to {targets}, and may still take space in {sources}")
        }
    };
    if namespace.is_spare_in(here) {
        detail += &format!("; the status of {active} shows its protection");
    }
    let flag = if unfinished.is_back { " --back" } else { "" };
    Some(Problem {
        kind: ProblemKind::Move.into(),
        cluster: here.to_string(),
        detail: format!("{detail}. `meridian namespace move{flag}` continues the move"),
    })
}
