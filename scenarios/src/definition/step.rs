//! The steps of a drill: what the operator does and what goes wrong.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, de::Error};

use super::Span;

mod told;
mod words;

pub use words::{
    Certificates, Ends, Flow, Share, SharedStart, StoreCalls, SwitchoverStep, Untrusted, Way,
};

/// One step and what to tell the reader about it.
#[derive(Clone, Debug)]
pub struct Step {
    /// Shown while it runs and on the timeline; the action itself when absent.
    pub say: Option<String>,
    /// The action.
    pub action: Action,
}

/// The action of a step. Each is finished before the next begins, while the load goes on.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// Lets the load run.
    Run {
        /// For how long.
        #[serde(rename = "for")]
        length: Span,
        /// Commands that operators type meanwhile, about one a second, without waiting for one another. Chance says which
        /// and when: in simulated time the seed. They may end as they like.
        #[serde(default)]
        meanwhile: Vec<Line>,
    },
    /// Moves the namespace without loss, by the operator's command.
    Switchover {
        /// The cluster that becomes active.
        to: String,
        /// The longest pause of writes the command may cause before it rolls back.
        max_pause: Span,
        /// The cluster whose frontend the command is given to; the one that becomes active when absent.
        ask: Option<String>,
        /// How the command has to end.
        #[serde(default)]
        ends: Ends,
        /// Another action, which begins as soon as the command tells of the step `at`. The command goes on beside it.
        meanwhile: Option<Box<Action>>,
        /// See `meanwhile`.
        at: Option<SwitchoverStep>,
    },
    /// Any other command of the operator.
    Command {
        /// The cluster whose frontend it is asked at.
        cluster: String,
        /// What is typed behind the program's name; `{east}` stands for the address at which the cluster reaches east, `{@east}` for the
        /// one at which operators do, whatever is cut.
        line: String,
        /// How it has to end.
        #[serde(default)]
        ends: Ends,
        /// Texts that it has to print.
        #[serde(default)]
        says: Vec<String>,
        /// It is typed again and again until it ends and says so, at most this long; once when absent.
        within: Option<Span>,
    },
    /// One of several actions, whichever chance takes: in simulated time the seed.
    OneOf {
        /// Those that can come.
        actions: Vec<Action>,
    },
    /// Takes workflow tasks and keeps them, signals their workflows, begins a switchover and ends the active
    /// cluster with kill -9 as soon as it is done. Every acknowledged signal has to be at the target.
    BufferedSignals {
        /// The cluster that becomes active.
        to: String,
        /// The longest pause of writes, as in `switchover`.
        max_pause: Span,
        /// The active cluster, whose processes are killed.
        kill: String,
        /// How many workflow tasks are kept.
        workflows: usize,
        /// How many signals each of their workflows gets.
        signals: usize,
    },
    /// Starts workflows, and a batch job that signals them.
    StartBatch {
        /// The cluster whose frontend is called.
        cluster: String,
        /// How many workflows.
        workflows: usize,
        /// How many of them get their signal in a second.
        per_second: f32,
    },
    /// Waits for the end of the batch job, and checks that each workflow got its signal once.
    ExpectBatch {
        /// The cluster whose histories are read.
        cluster: String,
        /// At most this long.
        within: Span,
    },
    /// Ends a cluster, deletes all it stored, starts it and connects it again.
    Wipe {
        /// Which.
        cluster: String,
    },
    /// Spoils rows of workflows in the files of both clusters, which are killed and started again for it.
    Poison {
        /// The active cluster.
        from: String,
        /// The cluster that lacks what cannot be sent.
        to: String,
        /// So many more workflows whose copies cannot take a change; a fiftieth of them in the short form.
        #[serde(default)]
        crowd: u32,
    },
    /// Checks that every spoilt row was set aside and told of, and that the rest goes on.
    ExpectSetAside {
        /// The active cluster.
        from: String,
        /// The cluster that lacks what could not be sent.
        to: String,
    },
    /// Repairs what `poison` spoilt, has what was set aside replayed, and waits until nothing is lacking.
    Mend {
        /// The active cluster.
        from: String,
        /// The other one.
        to: String,
    },
    /// Makes another cluster active without asking the old one.
    Failover {
        /// The cluster that becomes active.
        to: String,
        /// How it is asked for.
        #[serde(default)]
        by: Way,
        /// How the command has to end.
        #[serde(default)]
        ends: Ends,
    },
    /// Checks that a forced failover, asked first, counts the runs of which a third cluster has more than its target. Nothing may
    /// be written meanwhile, and there may be no schedules: lists do not show their runs.
    ExpectThird {
        /// The target, where the command is typed.
        to: String,
        /// The cluster that has more.
        third: String,
        /// At most this long.
        within: Span,
    },
    /// Ends processes with kill -9.
    Kill {
        /// The cluster.
        cluster: String,
        /// Only processes with this service; all when absent.
        service: Option<String>,
        /// Only this many of them; all when absent.
        count: Option<usize>,
    },
    /// Starts again every process of a cluster that is not running.
    Start {
        /// The cluster.
        cluster: String,
    },
    /// Stops processes without ending them, as a stalled machine would.
    Freeze {
        /// The cluster.
        cluster: String,
        /// Only the last process with this service; all when absent.
        service: Option<String>,
    },
    /// Lets frozen processes go on.
    Thaw {
        /// The cluster.
        cluster: String,
    },
    /// Ends and starts the processes of a cluster, one after the other, as a new version is brought in.
    Restart {
        /// The cluster.
        cluster: String,
    },
    /// Cuts links between clusters: connections hang or break, nothing passes.
    Partition {
        /// Only what this cluster sends; what everybody sends when absent.
        from: Option<String>,
        /// Only what is sent to this cluster; to everybody when absent.
        to: Option<String>,
        /// What is sent the other way, too.
        #[serde(default)]
        both_ways: bool,
    },
    /// Adds a delay to every link between clusters.
    Delay {
        /// One way.
        by: Span,
        /// What chance adds to it for every piece, at most.
        jitter: Option<Span>,
        /// Of a thousand pieces so many are lost and sent again, and hold up what follows them.
        #[serde(default)]
        lost_per_mille: u16,
        /// Of a thousand pieces so many arrive in part and end their connection, as damage does that TLS finds.
        #[serde(default)]
        torn_per_mille: u16,
    },
    /// Mends all links.
    Heal {},
    /// Breaks the connections between clusters, so that both sides shake hands anew.
    Reconnect {
        /// How often.
        #[serde(default = "once")]
        times: u32,
        /// Pause between two times.
        every: Option<Span>,
        /// Meanwhile clusters may receive at most so many tasks for each that they apply.
        received_per_applied_max: Option<f64>,
    },
    /// Adds a search attribute, and starts a few workflows that have it.
    AddAttribute {
        /// The cluster that is asked.
        cluster: String,
        /// The attribute.
        name: String,
    },
    /// Checks that every cluster lists and counts those workflows by it.
    ExpectAttribute {
        /// The attribute.
        name: String,
        /// How long it may take.
        within: Span,
    },
    /// Ends a cluster and starts it with an empty store for its lists.
    LoseLists {
        /// The cluster.
        cluster: String,
    },
    /// Makes dead letters, kills their cluster in their replay and starts it; checks that each is left or has had its effect.
    CrashInReplay {
        /// The cluster that has the letters.
        cluster: String,
        /// The cluster they came from.
        from: String,
    },
    /// Checks that a server has logged something: that what the drill is about has happened.
    ExpectLogged {
        /// A part of the line.
        text: String,
    },
    /// Sets the wall clocks of a cluster, ahead of the right time or behind it; right again without either.
    SetClock {
        /// The cluster.
        cluster: String,
        /// So much ahead.
        ahead: Option<Span>,
        /// So much behind.
        behind: Option<Span>,
    },
    /// Lets calls of a cluster's store fail or hang.
    HurtStore {
        /// The cluster.
        cluster: String,
        /// This part of the calls fails, with and without effect, from 0 to 1.
        #[serde(default)]
        fails: f64,
        /// Every call takes so much longer.
        slow: Option<Span>,
        /// Only calls of these kinds; all when empty.
        #[serde(default)]
        calls: Vec<StoreCalls>,
    },
    /// Lets a cluster's store work again.
    MendStore {
        /// The cluster.
        cluster: String,
    },
    /// Copies what a cluster has stored while it runs.
    Backup {
        /// The cluster.
        cluster: String,
    },
    /// Ends a cluster and starts it with what `backup` copied, which it knows to be a copy.
    Restore {
        /// The cluster.
        cluster: String,
    },
    /// The same, and nothing tells it that it is a copy.
    RestoreUntold {
        /// The cluster.
        cluster: String,
    },
    /// Ends a cluster, declares its database as restored, and starts it.
    DeclareRestored {
        /// The cluster.
        cluster: String,
    },
    /// Ends a cluster, checks that it does not start under another name, and starts it under its own.
    Rename {
        /// The cluster.
        cluster: String,
        /// The other name.
        to: String,
    },
    /// Replaces the live settings that `world.settings` gave to all clusters. They read them within a second.
    Settings {
        /// All that hold from now on.
        to: BTreeMap<String, toml::Value>,
    },
    /// Changes the namespace.
    UpdateNamespace {
        /// The cluster that is asked.
        cluster: String,
        /// All clusters that it lives in from now on; as they are when absent.
        #[serde(default)]
        clusters: Vec<String>,
        /// Makes it one that can live in several clusters.
        #[serde(default)]
        promote: bool,
        /// How long closed workflows are kept; as it is when absent.
        retention: Option<Span>,
    },
    /// Replaces certificate files of a cluster on disk; nothing is restarted.
    RotateCertificates {
        /// The cluster.
        cluster: String,
        /// By what.
        with: Certificates,
    },
    /// Replaces the key that signs tokens, and the tokens of all clusters; checks that the old key counts no more.
    RotateTokens {},
    /// Gives the processes of a cluster a new key for their gossip, as an operator does.
    ChangeGossipKey {
        /// The cluster.
        cluster: String,
    },
    /// Waits until both clusters hold the same histories.
    WaitConverged {
        /// At most this long.
        within: Span,
    },
    /// Checks that one cluster is active by the word of all clusters, and that writes are not held back.
    ExpectActive {
        /// Which; any, but the same by all words, when absent.
        cluster: Option<String>,
        /// How long it may take them to agree.
        within: Span,
    },
    /// Checks that a frontend refuses a client with a certificate that must not be trusted.
    ExpectRefused {
        /// The cluster whose frontend is called.
        cluster: String,
        /// The certificate that the client presents.
        certificate: Untrusted,
    },
    /// Starts many times more workflows than the cluster can do, and checks that it keeps working.
    Overload {
        /// The cluster whose frontend is called.
        cluster: String,
        /// How long the most it can do is measured first.
        measure: Span,
        /// How many times as many starts come then.
        times: u32,
        /// Activities of each workflow.
        activities: u32,
        /// For how long.
        #[serde(rename = "for")]
        length: Span,
        /// The part of the most that must still be finished meanwhile, in percent.
        goodput_min_percent: u32,
        /// Most memory that the cluster's processes may take.
        memory_max_mb: u64,
    },
    /// Starts workflows that wait for timers, one each, their lengths spread evenly.
    StartTimers {
        /// Where.
        cluster: String,
        /// How many.
        count: u32,
        /// The shortest timer.
        shortest: Span,
        /// The longest timer.
        longest: Span,
    },
    /// Starts the one run with a very long history, or lets it go on.
    GrowGiant {
        /// Where.
        cluster: String,
        /// By so many workflow tasks, of 100 events, 95 kB and 20 pending activities each.
        tasks: u32,
    },
    /// Checks that clusters show only what that run once was, until one has a share of it.
    WatchGiant {
        /// The one that is waited for.
        cluster: String,
        /// What it has to show.
        has: Share,
        /// At most this long.
        within: Span,
    },
    /// Completes one of that run's activities, and ends it.
    EndGiant {
        /// Where.
        cluster: String,
    },
    /// Checks that writes all over the shards travel from one cluster to another.
    ExpectStreams {
        /// Where they are written.
        from: String,
        /// Where they are looked for.
        to: String,
        /// From the step's beginning to the last arrival.
        within: Span,
    },
    /// Ends the database server at once, as a crash would.
    StopStore {},
    /// Starts the database server again.
    StartStore {},
    /// Checks whether a fresh write travels from one cluster to another.
    ExpectReplication {
        /// Where it is written.
        from: String,
        /// Where it is looked for.
        to: String,
        /// Whether it must arrive or must not.
        flow: Flow,
        /// How long to look.
        within: Span,
    },
}

/// A command of an operator, as in [`Action::Command`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Line {
    /// The cluster whose frontend it is asked at.
    pub cluster: String,
    /// What is typed.
    pub line: String,
}

fn once() -> u32 {
    1
}

impl Step {
    /// The text to show for it.
    pub fn describe(&self) -> String {
        self.say.clone().unwrap_or_else(|| self.action.describe())
    }
}

impl<'de> Deserialize<'de> for Step {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut table = toml::Table::deserialize(deserializer)?;
        let say = match table.remove("say") {
            Some(toml::Value::String(text)) => Some(text),
            Some(_) => return Err(D::Error::custom("`say` must be a string")),
            None => None,
        };
        let action = Action::deserialize(toml::Value::Table(table)).map_err(D::Error::custom)?;
        Ok(Self { say, action })
    }
}
