//! What steps are called, and whom they concern.

use super::{Action, BufferedSignalsStep, Flow, OverloadStep};
use crate::definition::World;

impl Action {
    /// Checks the keys of a step that another one can interrupt.
    pub(in crate::definition) fn check_phase(&self) -> anyhow::Result<()> {
        match self {
            Self::Switchover { meanwhile, at, .. } => anyhow::ensure!(
                meanwhile.is_some() == at.is_some(),
                "`meanwhile` and `at` must be given together; `at` is the switchover phase in \
                 which `meanwhile` starts"
            ),
            Self::Move(step) => {
                anyhow::ensure!(!step.to.is_empty(), "`to` must name a cluster");
                anyhow::ensure!(
                    step.at.is_some() || step.meanwhile.is_none(),
                    "`meanwhile` needs `at`"
                );
            }
            _ => {}
        }
        Ok(())
    }

    /// The clusters it names.
    pub fn clusters(&self) -> Vec<&str> {
        match self {
            Self::Switchover {
                to, ask, meanwhile, ..
            } => {
                let meanwhile = meanwhile.iter().flat_map(|action| action.clusters());
                let named = ask.iter().chain([to]).map(String::as_str);
                meanwhile.chain(named).collect()
            }
            Self::Move(step) => {
                let meanwhile = step.meanwhile.iter().flat_map(|action| action.clusters());
                meanwhile
                    .chain(step.to.iter().map(String::as_str))
                    .collect()
            }
            Self::OneOf { actions } => actions.iter().flat_map(Self::clusters).collect(),
            Self::Failover { to, .. } => vec![to],
            Self::ExpectThird { to, third, .. } => vec![to, third],
            Self::BufferedSignals(BufferedSignalsStep { to, kill, .. })
            | Self::InterruptSwitchover { to, kill, .. } => {
                vec![kill, to]
            }
            Self::ExpectActive { cluster, .. } | Self::Witness { cluster, .. } => {
                cluster.iter().map(String::as_str).collect()
            }
            Self::Partition { from, to, .. } => from.iter().chain(to).map(String::as_str).collect(),
            Self::UpdateNamespace {
                cluster, clusters, ..
            } => {
                let others = clusters.iter().map(String::as_str);
                std::iter::once(cluster.as_str()).chain(others).collect()
            }
            Self::Poison { from, to, .. }
            | Self::CrashInReplay { cluster: to, from }
            | Self::ExpectSetAside { from, to }
            | Self::Mend { from, to } => vec![from, to],
            Self::Wipe { cluster } => vec![cluster],
            Self::Kill { cluster, .. }
            | Self::Overload(OverloadStep { cluster, .. })
            | Self::StartTimers { cluster, .. }
            | Self::StartBatch { cluster, .. }
            | Self::ExpectBatch { cluster, .. }
            | Self::Start { cluster }
            | Self::AddAttribute { cluster, .. }
            | Self::DamageRows { cluster, .. }
            | Self::LoseLists { cluster }
            | Self::Command { cluster, .. }
            | Self::Restart { cluster }
            | Self::SetClock { cluster, .. }
            | Self::HurtStore { cluster, .. }
            | Self::FillStore { cluster }
            | Self::CutStore { cluster, .. }
            | Self::MendStore { cluster }
            | Self::Backup { cluster, .. }
            | Self::RunCopy { cluster }
            | Self::Restore { cluster }
            | Self::RestoreUntold { cluster }
            | Self::ReplaceDatabase { cluster, .. }
            | Self::DeclareRestored { cluster }
            | Self::Rename { cluster, .. }
            | Self::GrowGiant { cluster, .. }
            | Self::WatchGiant { cluster, .. }
            | Self::EndGiant { cluster }
            | Self::Freeze { cluster, .. }
            | Self::Thaw { cluster }
            | Self::ExpectRefused { cluster, .. }
            | Self::ChangeGossipKey { cluster }
            | Self::RotateCertificates { cluster, .. } => vec![cluster],
            Self::ExpectReplication { from, to, .. } | Self::ExpectStreams { from, to, .. } => {
                vec![from, to]
            }
            Self::Run { meanwhile, .. } => meanwhile.iter().map(|l| l.cluster.as_str()).collect(),
            Self::Delay { .. }
            | Self::Heal {}
            | Self::KillIfArmed { .. }
            | Self::ExpectAttribute { .. }
            | Self::ExpectLogged { .. }
            | Self::Settings { .. }
            | Self::PauseReplication { .. }
            | Self::ResumeReplication {}
            | Self::RotateTokens {}
            | Self::Reconnect { .. }
            | Self::StopStore {}
            | Self::StartStore {}
            | Self::LoseConnections {}
            | Self::LoseBackupObjects { .. }
            | Self::WaitConverged { .. } => vec![],
        }
    }

    /// Whether only simulated processes can do it.
    pub fn is_simulated_only(&self) -> bool {
        match self {
            Self::SetClock { .. }
            | Self::Move(_)
            | Self::Witness { .. }
            | Self::KillIfArmed { .. }
            | Self::Backup {
                within: Some(_), ..
            }
            | Self::HurtStore { .. }
            | Self::FillStore { .. }
            | Self::CutStore { .. }
            | Self::LoseConnections {}
            | Self::RestoreUntold { .. }
            | Self::ReplaceDatabase { .. }
            | Self::DamageRows { .. }
            | Self::RunCopy { .. }
            | Self::LoseBackupObjects { .. }
            | Self::LoseLists { .. } => true,
            Self::Switchover { meanwhile, .. } => {
                let mut meanwhile = meanwhile.iter();
                meanwhile.any(|action| action.is_simulated_only())
            }
            Self::OneOf { actions } => actions.iter().any(Self::is_simulated_only),
            _ => false,
        }
    }

    /// Whether it needs real processes. The simulator has no TLS, and computing takes no time in
    /// it, so only a rate limit can overload a simulated cluster.
    pub fn needs_processes(&self, world: &World) -> bool {
        match self {
            Self::RotateCertificates { .. }
            | Self::RotateTokens {}
            | Self::ChangeGossipKey { .. }
            | Self::ExpectRefused { .. } => true,
            Self::Overload(_) => {
                let mut settings = world.settings.keys();
                !settings.any(|name| name.to_lowercase().ends_with("rps"))
            }
            Self::Switchover { meanwhile, .. } => {
                meanwhile.iter().any(|action| action.needs_processes(world))
            }
            Self::OneOf { actions } => actions.iter().any(|action| action.needs_processes(world)),
            _ => false,
        }
    }

    /// Whether it changes rows behind a server's back.
    pub fn spoils_rows(&self) -> bool {
        matches!(
            self,
            Self::Poison { .. } | Self::CrashInReplay { .. } | Self::DamageRows { .. }
        )
    }

    /// Whether it hurts something, so that time to recovery counts from it.
    pub fn is_fault(&self) -> bool {
        match self {
            Self::Switchover { meanwhile, .. } => {
                return meanwhile.as_ref().is_some_and(|action| action.is_fault());
            }
            Self::Move(step) => return step.meanwhile.as_deref().is_some_and(Self::is_fault),
            Self::OneOf { actions } => return actions.iter().any(Self::is_fault),
            _ => {}
        }
        matches!(
            self,
            Self::Kill { .. }
                | Self::KillIfArmed { .. }
                | Self::BufferedSignals(_)
                | Self::InterruptSwitchover { .. }
                | Self::Wipe { .. }
                | Self::LoseLists { .. }
                | Self::CrashInReplay { .. }
                | Self::Poison { .. }
                | Self::Freeze { .. }
                | Self::StopStore {}
                | Self::HurtStore { .. }
                | Self::FillStore { .. }
                | Self::CutStore { .. }
                | Self::LoseConnections {}
                | Self::Restore { .. }
                | Self::RestoreUntold { .. }
                | Self::ReplaceDatabase { .. }
                | Self::DeclareRestored { .. }
                | Self::Rename { .. }
                | Self::Partition { .. }
        )
    }

    /// The text to show for it.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Run { length, .. } => format!("run for {length}"),
            Self::Move(step) => step.describe(),
            Self::InterruptSwitchover { to, kill, at, .. } => {
                format!("switchover to {to}; kill -9 {kill} at its {}", at.as_str())
            }
            Self::Switchover {
                to,
                max_pause,
                meanwhile,
                at,
                ..
            } => {
                let mut text = format!("switchover to {to}, pause up to {max_pause}");
                if let (Some(action), Some(at)) = (meanwhile, at) {
                    text.push_str(&format!(
                        "; in phase {}: {}",
                        at.as_str(),
                        action.describe()
                    ));
                }
                text
            }
            Self::OneOf { actions } => format!("one of {} actions", actions.len()),
            Self::Command { cluster, line, .. } => format!("{line} at {cluster}"),
            Self::Restart { cluster } => format!("rolling restart of {cluster}"),
            Self::SetClock {
                cluster,
                ahead,
                behind,
            } => match (ahead, behind) {
                (Some(by), _) => format!("the clocks of {cluster} are {by} ahead"),
                (None, Some(by)) => format!("the clocks of {cluster} are {by} behind"),
                (None, None) => format!("the clocks of {cluster} are correct"),
            },
            Self::HurtStore {
                cluster,
                fails,
                slow,
                calls,
            } => {
                let slow = slow.map(|by| format!(", {by} slower")).unwrap_or_default();
                let percent = fails * 100.0;
                let kinds = match calls.is_empty() {
                    true => String::new(),
                    false => format!(" of kinds {calls:?}"),
                };
                format!("the store of {cluster} fails {percent:.0} % of calls{kinds}{slow}")
            }
            Self::FillStore { cluster } => format!("the store of {cluster} is full"),
            Self::CutStore { cluster, service } => {
                format!("a {service} host of {cluster} cannot reach its store")
            }
            Self::LoseConnections {} => {
                "the connections between the clusters fall silent".to_owned()
            }
            Self::MendStore { cluster } => format!("the store of {cluster} recovers"),
            Self::Settings { .. } => "change the dynamic configuration".to_owned(),
            Self::Backup { cluster, .. } => format!("back up {cluster}"),
            Self::RunCopy { cluster } => format!("run a copy of the database of {cluster}"),
            Self::LoseBackupObjects { share } => {
                format!("the backup loses {:.0} % of its objects", 100.0 * share)
            }
            Self::Restore { cluster } => format!("restore {cluster} from its backup"),
            Self::RestoreUntold { cluster } => {
                format!("replace the database of {cluster} with a stale copy")
            }
            Self::ReplaceDatabase { cluster, with } => {
                format!("replace the database of {cluster} with {}", with.as_str())
            }
            Self::DeclareRestored { cluster } => format!("mark {cluster} as restored"),
            Self::Rename { cluster, to } => format!("{cluster} refuses to start as {to}"),
            Self::GrowGiant { cluster, .. } => format!("grow a large history in {cluster}"),
            Self::WatchGiant { cluster, .. } => {
                format!("the large history replicates to {cluster}")
            }
            Self::EndGiant { cluster } => {
                format!("the large run continues in {cluster} and completes")
            }
            Self::ExpectStreams { from, to, within } => {
                format!("all streams from {from} to {to} work within {within}")
            }
            Self::UpdateNamespace {
                clusters,
                promote,
                retention,
                ..
            } => {
                let mut changes = Vec::new();
                if *promote {
                    changes.push("is global".to_owned());
                }
                if !clusters.is_empty() {
                    changes.push(format!("is replicated to {}", clusters.join(" and ")));
                }
                if let Some(retention) = retention {
                    changes.push(format!("retains closed workflows for {retention}"));
                }
                format!("the namespace {}", changes.join(", "))
            }
            Self::BufferedSignals(BufferedSignalsStep {
                to,
                kill,
                max_pause: None,
                ..
            }) => {
                format!("kill -9 {kill} while signals are buffered; fail over to {to}")
            }
            Self::BufferedSignals(BufferedSignalsStep { to, kill, .. }) => {
                format!("switchover to {to} with buffered signals; kill -9 {kill} when it is done")
            }
            Self::StartBatch { workflows, .. } => {
                format!("signal {workflows} workflows with a batch job")
            }
            Self::ExpectBatch { .. } => "the batch job completes".to_owned(),
            Self::Wipe { cluster } => format!("wipe the disk of {cluster}"),
            Self::AddAttribute { cluster, name } => format!("{cluster} adds and uses {name}"),
            Self::ExpectAttribute { name, .. } => format!("all clusters find runs by {name}"),
            Self::DamageRows { cluster, .. } => format!("damage stored rows in {cluster}"),
            Self::LoseLists { cluster } => format!("{cluster} loses its visibility index"),
            Self::CrashInReplay { cluster, .. } => format!("kill -9 {cluster} during a DLQ replay"),
            Self::ExpectLogged { text, times } => match times {
                Some(times) => format!("the servers have logged {text:?} {times} times"),
                None => format!("a server has logged {text:?}"),
            },
            Self::KillIfArmed { .. } => "if failover is armed, the standby takes over".to_owned(),
            Self::Poison { from, to, .. } => format!("corrupt rows in {from} and {to}"),
            Self::ExpectSetAside { from, .. } => {
                format!("{from} moves unprocessable tasks to the DLQ")
            }
            Self::Mend { from, to } => format!("repair {from} and {to}"),
            Self::ExpectActive { cluster, .. } => match cluster {
                Some(cluster) => format!("{cluster} is active"),
                None => "one cluster is active".to_owned(),
            },
            Self::Failover { to, .. } => format!("failover to {to}"),
            Self::PauseReplication { at_most } => {
                format!("pause the namespace's replication for at most {at_most}")
            }
            Self::ResumeReplication {} => "resume the namespace's replication".to_owned(),
            Self::ExpectThird { to, third, .. } => {
                format!("the failover forecast counts the runs in which {third} is ahead of {to}")
            }
            Self::Kill {
                cluster,
                service,
                count,
            } => {
                let what = service.as_deref().unwrap_or("all");
                let count = count.map(|n| format!("{n} ")).unwrap_or_default();
                format!("kill -9 {count}{what} of {cluster}")
            }
            Self::Start { cluster } => format!("start {cluster}"),
            Self::Freeze { cluster, service } => {
                format!(
                    "freeze {} of {cluster}",
                    service.as_deref().unwrap_or("all")
                )
            }
            Self::Thaw { cluster } => format!("thaw {cluster}"),
            Self::Partition {
                from,
                to,
                both_ways,
            } => match (from, to) {
                (Some(from), Some(to)) if *both_ways => format!("partition {from} from {to}"),
                (Some(one), None) | (None, Some(one)) if *both_ways => format!("isolate {one}"),
                (None, None) => "cut all links".to_owned(),
                (Some(from), None) => format!("drop traffic from {from}"),
                (None, Some(to)) => format!("drop traffic to {to}"),
                (Some(from), Some(to)) => format!("drop traffic from {from} to {to}"),
            },
            Self::Delay { by, jitter, .. } => match jitter {
                Some(more) => format!("delay the links by {by} plus up to {more} of jitter"),
                None => format!("delay the links by {by}"),
            },
            Self::RotateTokens {} => "rotate the token signing key".to_owned(),
            Self::Heal {} => "heal the links".to_owned(),
            Self::Reconnect { times: 1, .. } => "break connections once".to_owned(),
            Self::Reconnect { times, .. } => format!("break connections {times} times"),
            Self::RotateCertificates { cluster, with } => {
                format!("certificates of {cluster}: {with:?}")
            }
            Self::ChangeGossipKey { cluster } => format!("rotate the gossip key of {cluster}"),
            Self::ExpectRefused {
                cluster,
                certificate,
            } => {
                format!("{cluster} rejects a client certificate: {certificate:?}")
            }
            Self::Overload(OverloadStep { cluster, times, .. }) => {
                format!("start workflows on {cluster} at {times} times its peak rate")
            }
            Self::StartTimers { count, .. } => format!("start {count} timers"),
            Self::Witness { fault, .. } => format!("the witness: {fault:?}"),
            Self::StopStore {} => "the database server crashes".to_owned(),
            Self::StartStore {} => "the database server restarts".to_owned(),
            Self::WaitConverged { .. } => "wait until the clusters converge".to_owned(),
            Self::ExpectReplication { from, to, flow, .. } => match flow {
                Flow::Arrives => format!("a write in {from} reaches {to}"),
                Flow::Blocked => format!("a write in {from} does not reach {to}"),
            },
        }
    }
}
