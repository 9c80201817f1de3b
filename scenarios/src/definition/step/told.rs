//! What steps are called, and whom they concern.

use super::Action;

impl Action {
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
            Self::OneOf { actions } => actions.iter().flat_map(Self::clusters).collect(),
            Self::Failover { to, .. } => vec![to],
            Self::ExpectThird { to, third, .. } => vec![to, third],
            Self::BufferedSignals { to, kill, .. } => vec![kill, to],
            Self::ExpectActive { cluster, .. } => cluster.iter().map(String::as_str).collect(),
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
            | Self::Overload { cluster, .. }
            | Self::StartTimers { cluster, .. }
            | Self::StartBatch { cluster, .. }
            | Self::ExpectBatch { cluster, .. }
            | Self::Start { cluster }
            | Self::AddAttribute { cluster, .. }
            | Self::LoseLists { cluster }
            | Self::Command { cluster, .. }
            | Self::Restart { cluster }
            | Self::SetClock { cluster, .. }
            | Self::HurtStore { cluster, .. }
            | Self::MendStore { cluster }
            | Self::Backup { cluster }
            | Self::Restore { cluster }
            | Self::RestoreUntold { cluster }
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
            | Self::ExpectAttribute { .. }
            | Self::ExpectLogged { .. }
            | Self::Settings { .. }
            | Self::RotateTokens {}
            | Self::Reconnect { .. }
            | Self::StopStore {}
            | Self::StartStore {}
            | Self::WaitConverged { .. } => vec![],
        }
    }

    /// Whether only simulated processes can do it.
    pub fn is_simulated_only(&self) -> bool {
        match self {
            Self::SetClock { .. }
            | Self::HurtStore { .. }
            | Self::RestoreUntold { .. }
            | Self::LoseLists { .. } => true,
            Self::Switchover { meanwhile, .. } => {
                let mut meanwhile = meanwhile.iter();
                meanwhile.any(|action| action.is_simulated_only())
            }
            Self::OneOf { actions } => actions.iter().any(Self::is_simulated_only),
            _ => false,
        }
    }

    /// Whether it changes rows behind a server's back.
    pub fn spoils_rows(&self) -> bool {
        matches!(self, Self::Poison { .. } | Self::CrashInReplay { .. })
    }

    /// Whether it hurts something, so that time to recovery counts from it.
    pub fn is_fault(&self) -> bool {
        match self {
            Self::Switchover { meanwhile, .. } => {
                return meanwhile.as_ref().is_some_and(|action| action.is_fault());
            }
            Self::OneOf { actions } => return actions.iter().any(Self::is_fault),
            _ => {}
        }
        matches!(
            self,
            Self::Kill { .. }
                | Self::BufferedSignals { .. }
                | Self::Wipe { .. }
                | Self::LoseLists { .. }
                | Self::CrashInReplay { .. }
                | Self::Poison { .. }
                | Self::Freeze { .. }
                | Self::StopStore {}
                | Self::HurtStore { .. }
                | Self::Restore { .. }
                | Self::RestoreUntold { .. }
                | Self::DeclareRestored { .. }
                | Self::Rename { .. }
                | Self::Partition { .. }
        )
    }

    /// The text to show for it.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Run { length, .. } => format!("run for {length}"),
            Self::Switchover {
                to,
                max_pause,
                meanwhile,
                at,
                ..
            } => {
                let mut text = format!("switchover to {to}, pause up to {max_pause}");
                if let (Some(action), Some(at)) = (meanwhile, at) {
                    text.push_str(&format!("; at its {}: {}", at.as_str(), action.describe()));
                }
                text
            }
            Self::OneOf { actions } => format!("one of {} actions", actions.len()),
            Self::Command { cluster, line, .. } => format!("{line} at {cluster}"),
            Self::Restart { cluster } => format!("restart {cluster} process by process"),
            Self::SetClock {
                cluster,
                ahead,
                behind,
            } => match (ahead, behind) {
                (Some(by), _) => format!("the clocks of {cluster} are {by} ahead"),
                (None, Some(by)) => format!("the clocks of {cluster} are {by} behind"),
                (None, None) => format!("the clocks of {cluster} are right"),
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
                    false => format!(" of the kinds {calls:?}"),
                };
                format!("the store of {cluster} fails {percent:.0} % of calls{kinds}{slow}")
            }
            Self::MendStore { cluster } => format!("the store of {cluster} works again"),
            Self::Settings { .. } => "change the live settings".to_owned(),
            Self::Backup { cluster } => format!("back up {cluster}"),
            Self::Restore { cluster } => format!("restore {cluster} from its backup"),
            Self::RestoreUntold { cluster } => format!("put an old copy in the place of {cluster}"),
            Self::DeclareRestored { cluster } => format!("declare {cluster} as restored"),
            Self::Rename { cluster, to } => format!("{cluster} does not start as {to}"),
            Self::GrowGiant { cluster, .. } => format!("a history grows in {cluster}"),
            Self::WatchGiant { cluster, .. } => format!("the long history arrives in {cluster}"),
            Self::EndGiant { cluster } => format!("the long run goes on in {cluster}, and ends"),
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
                    changes.push("can be replicated".to_owned());
                }
                if !clusters.is_empty() {
                    changes.push(format!("lives in {}", clusters.join(" and ")));
                }
                if let Some(retention) = retention {
                    changes.push(format!("keeps closed workflows for {retention}"));
                }
                format!("the namespace {}", changes.join(", "))
            }
            Self::BufferedSignals { to, kill, .. } => {
                format!("switchover to {to} with buffered signals; kill -9 {kill} when it is done")
            }
            Self::StartBatch { workflows, .. } => format!("signal {workflows} workflows in batch"),
            Self::ExpectBatch { .. } => "the batch job ends".to_owned(),
            Self::Wipe { cluster } => format!("wipe the disk of {cluster}"),
            Self::AddAttribute { cluster, name } => format!("{cluster} adds and uses {name}"),
            Self::ExpectAttribute { name, .. } => format!("all clusters find runs by {name}"),
            Self::LoseLists { cluster } => format!("{cluster} loses its lists"),
            Self::CrashInReplay { cluster, .. } => format!("kill -9 {cluster} in a replay"),
            Self::ExpectLogged { text } => format!("a server has logged {text:?}"),
            Self::Poison { from, to, .. } => format!("spoil rows of {from} and {to}"),
            Self::ExpectSetAside { from, .. } => {
                format!("{from} sets aside what it cannot work with")
            }
            Self::Mend { from, to } => format!("mend {from} and {to}"),
            Self::ExpectActive { cluster, .. } => match cluster {
                Some(cluster) => format!("{cluster} is active"),
                None => "one cluster is active".to_owned(),
            },
            Self::Failover { to, .. } => format!("failover to {to}"),
            Self::ExpectThird { to, third, .. } => {
                format!("a failover counts what {third} has more than {to}")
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
                (Some(from), Some(to)) if *both_ways => format!("cut {from} and {to} apart"),
                (Some(one), None) | (None, Some(one)) if *both_ways => format!("cut {one} off"),
                (None, None) => "cut the links".to_owned(),
                (Some(from), None) => format!("cut what {from} sends"),
                (None, Some(to)) => format!("cut what is sent to {to}"),
                (Some(from), Some(to)) => format!("cut what {from} sends to {to}"),
            },
            Self::Delay { by, jitter, .. } => match jitter {
                Some(more) => format!("delay the links by {by} and up to {more} more"),
                None => format!("delay the links by {by}"),
            },
            Self::RotateTokens {} => "new tokens, signed by a new key".to_owned(),
            Self::Heal {} => "heal the links".to_owned(),
            Self::Reconnect { times: 1, .. } => "break connections once".to_owned(),
            Self::Reconnect { times, .. } => format!("break connections {times} times"),
            Self::RotateCertificates { cluster, with } => {
                format!("certificates of {cluster}: {with:?}")
            }
            Self::ChangeGossipKey { cluster } => format!("a new gossip key for {cluster}"),
            Self::ExpectRefused {
                cluster,
                certificate,
            } => {
                format!("{cluster} refuses a client certificate: {certificate:?}")
            }
            Self::Overload { cluster, times, .. } => {
                format!("{times} times the peak of starts on {cluster}")
            }
            Self::StartTimers { count, .. } => format!("start {count} timers"),
            Self::StopStore {} => "the database server ends".to_owned(),
            Self::StartStore {} => "the database server starts again".to_owned(),
            Self::WaitConverged { .. } => "wait until both sides are equal".to_owned(),
            Self::ExpectReplication { from, to, flow, .. } => format!("{from} to {to}: {flow:?}"),
        }
    }
}
