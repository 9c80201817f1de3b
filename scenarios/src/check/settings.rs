//! An acknowledged change of a setting or a schedule is not undone by an earlier change.
//!
//! Each setting is a register. Its final value must come from a write that no durable write
//! followed. A failed write may take effect at any time, so it is never considered overwritten.

use std::collections::BTreeMap;

use super::{Case, Checker, ClusterState, Judgement};
use crate::oracle::{Call, Op, Setting, SettingKind};

/// Checks the active cluster's `state`. Returns `None` if the workload changed no setting.
pub(crate) fn settings_kept(case: &Case, state: &ClusterState) -> Option<Judgement> {
    let registers = registers(&case.calls);
    let mut against = Vec::new();
    for ((kind, name), writes) in &registers {
        let durable = writes.iter().filter(|(call, setting)| {
            // Search attributes that are added on the losing side survive too.
            let is_addition = *kind == SettingKind::SearchAttribute && setting.value.is_some();
            case.must_survive(call) || (is_addition && call.acknowledged() && !case.lost_disk)
        });
        let Some((last, _)) = durable.max_by_key(|(call, _)| call.sent_ms()) else {
            continue;
        };
        let value = value_in(state, *kind, name);
        let is_explained = writes.iter().any(|(call, setting)| {
            setting.value.as_deref() == value
                && (!call.acknowledged() || call.at_ms >= last.sent_ms())
        });
        if !is_explained {
            let (value, write) = (value.unwrap_or("absent"), last.describe());
            against.push(format!("{kind:?} {name} is {value} after {write}"));
        }
    }
    (!registers.is_empty()).then(|| {
        Judgement::of(
            Checker::Settings,
            "acknowledged changes of settings and schedules are kept",
            against,
            format!("{} settings and schedules", registers.len()),
            "changes were undone",
        )
    })
}

/// Returns the changes that only the database of `restored` had: those that it accepted from
/// `from_ms` on, after the last change of the same setting that one of its `peers` shows.
pub(crate) fn unreplicated_settings(
    calls: &[Call],
    restored: &str,
    peers: &[ClusterState],
    from_ms: u64,
) -> Vec<Call> {
    // Other clusters forward calls only to the active one.
    let was_active = peers.iter().any(|peer| {
        let config = peer.namespace.replication_config.as_ref();
        config.is_some_and(|config| config.active_cluster_name == restored)
    });
    let mut lost = Vec::new();
    for ((kind, name), writes) in registers(calls) {
        let is_shown = |setting: &Setting| {
            (peers.iter()).any(|peer| value_in(peer, kind, name) == setting.value.as_deref())
        };
        let shown = writes.iter().filter(|(_, setting)| is_shown(setting));
        let shown: Vec<&Call> = shown.map(|(call, _)| *call).collect();
        let may_be_overwritten = |call: &Call| {
            (shown.iter()).any(|other| !other.acknowledged() || other.at_ms >= call.sent_ms())
        };
        // A schedule is a run, which only the active cluster writes.
        let is_local = |call: &Call| call.cluster == restored && kind != SettingKind::Schedule;
        let tail = writes.iter().filter(|(call, _)| {
            call.acknowledged()
                && (was_active || is_local(call))
                && from_ms <= call.at_ms
                && !may_be_overwritten(call)
        });
        lost.extend(tail.map(|(call, _)| Call::clone(call)));
    }
    lost
}

/// The writes of each setting.
type Registers<'a> = BTreeMap<(SettingKind, &'a str), Vec<(&'a Call, &'a Setting)>>;

fn registers(calls: &[Call]) -> Registers<'_> {
    let mut registers = Registers::new();
    for call in calls {
        if let Op::Request {
            setting: Some(setting),
            ..
        } = &call.op
        {
            let key = (setting.kind, setting.name.as_str());
            registers.entry(key).or_default().push((call, setting));
        }
    }
    registers
}

fn value_in<'a>(state: &'a ClusterState, kind: SettingKind, name: &str) -> Option<&'a str> {
    let is_present = match kind {
        SettingKind::Schedule => {
            let schedule = state.schedules.get(name)?.schedule.as_ref()?;
            return Some(&schedule.state.as_ref()?.notes);
        }
        SettingKind::CurrentVersion => {
            let routing = state.deployments.get(name)?.routing_config.as_ref()?;
            return Some(&routing.current_deployment_version.as_ref()?.build_id);
        }
        SettingKind::NamespaceData => {
            let info = state.namespace.namespace_info.as_ref()?;
            return info.data.get(name).map(String::as_str);
        }
        SettingKind::SearchAttribute => {
            let attributes = &state.search_attributes.custom_attributes;
            attributes.contains_key(name)
        }
        SettingKind::WorkflowRule => state.rules.contains_key(name),
        SettingKind::TaskQueueLimit => state.task_queues.get(name)?.queue_rate_limit.is_some(),
    };
    is_present.then_some(Setting::PRESENT)
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    fn write(cluster: &str, at_ms: u64, setting: Setting) -> Call {
        let op = Op::Request {
            rpc: "Change".to_owned(),
            setting: Some(setting),
        };
        Call {
            cluster: cluster.to_owned(),
            ..acknowledged(op, at_ms)
        }
    }

    /// Checks `calls` after a failover to east at 1 s, with or without the rule `r`.
    fn passes(calls: &[Call], has_rule: bool) -> bool {
        let mut case = failed_over(good());
        case.calls = calls.to_vec();
        let mut state = ClusterState::default();
        if has_rule {
            state.rules.insert("r".to_owned(), Default::default());
        }
        settings_kept(&case, &state).expect("settings").passed
    }

    #[test]
    fn the_losing_side_must_not_undo_a_later_change_of_the_winning_side() {
        let created = || Setting::new(SettingKind::WorkflowRule, "r", Setting::PRESENT);
        let deleted = || Setting::removed(SettingKind::WorkflowRule, "r");
        let mut calls = [
            write("west", 2_000, deleted()),
            write("east", 3_000, created()),
        ];
        assert!(passes(&calls, true));
        assert!(!passes(&calls, false));
        calls[0].error = Some("DeadlineExceeded: timed out".to_owned());
        assert!(passes(&calls, false), "a failed call may apply late");
        let later = [
            write("east", 2_000, created()),
            write("west", 3_000, deleted()),
        ];
        assert!(passes(&later, true) && passes(&later, false));
        assert!(passes(&[write("west", 2_000, created())], false));
    }

    #[test]
    fn a_restore_excuses_only_recent_changes_of_its_cluster_that_no_peer_has() {
        let rule = |name| Setting::new(SettingKind::WorkflowRule, name, Setting::PRESENT);
        let calls = [
            write("east", 500, rule("old")),
            write("east", 2_000, rule("replicated")),
            write("west", 2_000, rule("of-west")),
            write("east", 2_000, rule("overwritten")),
            write(
                "west",
                3_000,
                Setting::removed(SettingKind::WorkflowRule, "overwritten"),
            ),
            write("east", 3_000, rule("lost")),
        ];
        let mut north = ClusterState::default();
        north.rules.insert("replicated".into(), Default::default());
        let peers = [ClusterState::default(), north];
        let lost = unreplicated_settings(&calls, "east", &peers, 1_000);
        assert_eq!(lost, calls[5..]);
    }

    #[test]
    fn a_search_attribute_of_the_losing_side_must_survive() {
        let added = Setting::new(SettingKind::SearchAttribute, "Region", Setting::PRESENT);
        assert!(!passes(&[write("west", 2_000, added)], false));
    }
}
