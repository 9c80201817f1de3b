//! A drill as a file: the world it runs in, the load, the steps with their faults, and the limits it
//! must keep. Unknown keys are errors that name the nearest known one, because a misspelt limit that is
//! silently ignored would make every drill pass.

pub(crate) mod built_in;
mod live;
mod span;
mod step;
mod store;
mod suggest;
mod values;

use std::{collections::BTreeMap, path::Path};

use anyhow::Context;
use serde::Deserialize;

pub use span::Span;
pub use step::{
    Action, Certificates, Damage, Ends, Flow, Line, MovePhase, MoveStep, Replacement, Share,
    SharedStart, Step, StoreCalls, StoredRow, SwitchoverStep, Untrusted, Way, WitnessFault,
};
pub use store::Store;

/// One drill.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Drill {
    /// Name of the drill and its report files: letters, digits and dashes.
    pub name: String,
    /// One-line description for lists.
    pub title: String,
    /// Purpose of the drill, shown in the report.
    pub summary: String,
    /// Whether `--simulate` runs the load as written, and reports the messages and store calls for
    /// each workflow during the last step.
    #[serde(default)]
    pub benchmark: bool,
    /// Limits that the drill must meet to pass.
    pub limits: Limits,
    /// The clusters to start. `--live` uses only `clusters`, as aliases of your two, and `retention`.
    #[serde(default)]
    pub world: World,
    /// The load that runs during the steps.
    #[serde(default)]
    pub workload: Workload,
    /// Scale factors for `--short` and `--simulate`.
    #[serde(default)]
    pub short: Short,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

/// Limits the measured values are judged against.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// Whether acknowledged writes may be lost, as after a forced failover.
    #[serde(default)]
    pub loss: Loss,
    /// Recovery point objective: the maximum span of acknowledged writes that the new active
    /// cluster may be missing at a forced failover.
    pub rpo: Option<Span>,
    /// Whether the target of a forced failover must forecast a loss window that contains every
    /// write it is missing.
    #[serde(default)]
    pub loss_window: bool,
    /// Recovery time objective: the maximum time from a fault until writes succeed again.
    pub rto: Option<Span>,
    /// Maximum time without a successful write while clients keep trying.
    pub write_pause: Option<Span>,
    /// Whether every start and signal must succeed on its first attempt. With `workload.effects`, it applies to the calls through the gateway instead.
    #[serde(default)]
    pub no_failed_calls: bool,
    /// Maximum latency of a signal or Nexus operation in another namespace; see `workload.neighbours`.
    pub neighbours_pause: Option<Span>,
    /// Maximum delay of a timer after its due time, including outages.
    pub timer_lateness: Option<Span>,
    /// Maximum time that an outage adds to any short workflow of `workload.running`.
    pub running_delay: Option<Span>,
    /// Whether histories must have no losing branches. A switchover creates none.
    #[serde(default)]
    pub no_branches: bool,
    /// Maximum time for the clusters to converge after the last step.
    #[serde(default = "Limits::converge")]
    pub converge: Span,
}

/// The promise about acknowledged writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Loss {
    /// Every acknowledged write must survive.
    #[default]
    None,
    /// A write may be lost if the time and cluster of its acknowledgement show that the cluster was
    /// losing its active role.
    AccountedFor,
}

impl Limits {
    fn converge() -> Span {
        Span::seconds(60)
    }
}

/// The clusters a drill starts.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct World {
    /// Names of one to four clusters. The first starts as the active cluster.
    pub clusters: Vec<String>,
    /// Number of history shards per cluster.
    pub shards: u32,
    /// Shard counts that differ from `shards`, by cluster.
    pub other_shards: BTreeMap<String, u32>,
    /// Clusters to which the namespace is replicated at the start. Empty means all.
    pub namespace_in: Vec<String>,
    /// Retention period of the namespace.
    pub retention: Span,
    /// Database of each cluster.
    pub store: Store,
    /// Databases that differ from `store`, by cluster.
    pub other_stores: BTreeMap<String, Store>,
    /// Whether all connections between processes use mutual TLS.
    pub tls: bool,
    /// Whether callers are authorized and clusters present tokens to each other in addition to
    /// certificates. Requires `tls`.
    pub tokens: bool,
    /// Processes of each cluster. Each entry is `all`, or service names joined with `+`. More than
    /// one process requires a store other than SQLite.
    pub processes: Vec<String>,
    /// Whether the clusters have a witness for automatic failover. With `tls`, simulation only.
    pub witness: bool,
    /// Whether the namespace has a continuous backup, which is restored and checked at the end.
    /// Simulation only.
    pub backup: bool,
    /// Live settings for all clusters, by name.
    pub settings: BTreeMap<String, toml::Value>,
}

impl Default for World {
    fn default() -> Self {
        Self {
            clusters: vec!["west".to_owned(), "east".to_owned()],
            shards: 4,
            other_shards: BTreeMap::new(),
            namespace_in: Vec::new(),
            retention: Span::seconds(3 * 24 * 3600),
            store: Store::Sqlite,
            other_stores: BTreeMap::new(),
            tls: true,
            tokens: false,
            witness: false,
            backup: false,
            processes: vec!["all".to_owned()],
            settings: BTreeMap::new(),
        }
    }
}

impl World {
    /// The clusters in which the namespace lives at the beginning.
    pub fn homes(&self) -> &[String] {
        or_all(&self.namespace_in, &self.clusters)
    }

    /// The shards of a cluster.
    pub fn shards_of(&self, cluster: &str) -> u32 {
        self.other_shards
            .get(cluster)
            .copied()
            .unwrap_or(self.shards)
    }
}

/// The workload of a drill.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Workload {
    /// Order workflows started per second across all clients. An order runs an activity and a
    /// timer, then waits for a signal from the client.
    pub orders_per_second: f64,
    /// Number of activities per order.
    pub order_activities: u32,
    /// Durations of each order's timers.
    pub order_timers: Vec<Span>,
    /// Duration of one more activity that each order runs after its timers. Unset means none.
    pub order_last_activity: Option<Span>,
    /// Number of carts: long-lived workflows that every client keeps signalling.
    pub carts: u32,
    /// Signals per second across all carts and clients.
    pub cart_signals_per_second: f64,
    /// Updates per second across all carts and clients. Each completes immediately or within 3 s.
    pub updates_per_second: f64,
    /// Workflows per second and client that are canceled, terminated or reset.
    pub interventions_per_second: f64,
    /// Other operations per second across all clients, cycling through the kinds in `mix`.
    pub mix_per_second: f64,
    /// Kinds of other operations. Empty means all except `caller`, and with `--live` except `upsert`.
    pub mix: Vec<Kind>,
    /// Whether each client runs activities that heartbeat their progress and resume from it in the
    /// next attempt.
    pub heartbeats: bool,
    /// Whether workflows wait in every way throughout, on a worker that follows the active cluster: for
    /// heartbeating, silent, queued and instant activities, timers, children, updates, and with `caller`
    /// in `mix` for Nexus operations. The drill fails if one of their tasks times out, so a simulation
    /// adds no faults of its own.
    pub running: bool,
    /// Whether some activities of `running` have a worker that dies at each change of active cluster, and
    /// is replaced. They continue only if the namespace has a worker reconnect timeout.
    pub regional_worker: bool,
    /// Whether an application calls through a gateway without retries, and counts the effects of its
    /// calls. It suits drills that lose no write. Simulation only.
    pub effects: bool,
    /// Whether a task queue with concurrency limits has a backlog throughout, on a worker that follows
    /// the active cluster and records how many attempts it runs at once.
    pub concurrency: bool,
    /// Number of schedules per client. Each starts a workflow every second, and half of them are
    /// paused repeatedly.
    pub schedules: u32,
    /// Whether clients also call the remaining mutating RPCs: namespace, search attribute, rule,
    /// task queue and schedule changes, activity and workflow operator commands, and standalone
    /// activities. Clients of different clusters change the same objects.
    pub all_rpcs: bool,
    /// Number of other namespaces. Their workflows receive 40 signals per second in total.
    pub neighbours: u32,
    /// Whether those namespaces call Nexus operations in the drill's namespace instead. Needs `nexusoperation.enableStandalone`.
    pub neighbours_call: bool,
    /// Every Nth order uses the same workflow ID in every cluster. 0 means none.
    pub shared_order_every: u32,
    /// How those shared orders are started, in rotation. Empty means `plain`.
    pub shared_starts: Vec<SharedStart>,
    /// Clusters that clients call first. Empty means all.
    pub clients: Vec<String>,
    /// Whether clients keep calling their own cluster when it fails, like users behind a network
    /// partition.
    pub clients_stay: bool,
    /// Clusters that workers poll. Empty means all.
    pub workers: Vec<String>,
    /// Concurrent workflow task polls per built-in worker. Half of them poll its sticky queue.
    pub workflow_pollers: usize,
    /// Concurrent activity task polls per built-in worker.
    pub activity_pollers: usize,
    /// Program and arguments of a worker that replaces the built-in worker.
    pub worker_command: Vec<String>,
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            orders_per_second: 20.0,
            order_activities: 1,
            order_timers: vec![Span::millis(500)],
            order_last_activity: None,
            carts: 4,
            cart_signals_per_second: 10.0,
            updates_per_second: 0.0,
            interventions_per_second: 1.0,
            // Little, since each is several workflows, and drills also run where nothing is optimised.
            mix_per_second: 0.4,
            mix: Vec::new(),
            heartbeats: false,
            running: false,
            effects: false,
            concurrency: false,
            regional_worker: false,
            schedules: 0,
            all_rpcs: false,
            neighbours: 0,
            neighbours_call: false,
            shared_order_every: 0,
            shared_starts: Vec::new(),
            clients: Vec::new(),
            clients_stay: false,
            workers: Vec::new(),
            workflow_pollers: 8,
            activity_pollers: 4,
            worker_command: Vec::new(),
        }
    }
}

/// A kind of things that applications do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A workflow that completes immediately.
    Echo,
    /// A workflow with three children.
    Parent,
    /// An activity that fails before it succeeds.
    Stubborn,
    /// A workflow and its child that both continue as new.
    Chain,
    /// A signal-with-start.
    Approval,
    /// A workflow that signals another.
    Messenger,
    /// A query.
    Query,
    /// A workflow that completes and is deleted.
    Deletion,
    /// A workflow that upserts a search attribute.
    Upsert,
    /// A workflow that sleeps for seconds, and another that cancels it.
    Sleeper,
    /// A workflow that calls one synchronous Nexus operation and two that are backed by workflows.
    Caller,
}

impl Kind {
    /// What a drill has that names none: every kind but [`Self::Caller`], which needs an endpoint.
    pub const ALL: [Self; 10] = [
        Self::Echo,
        Self::Parent,
        Self::Stubborn,
        Self::Chain,
        Self::Approval,
        Self::Messenger,
        Self::Query,
        Self::Deletion,
        Self::Upsert,
        Self::Sleeper,
    ];
}

/// The factors of the short form.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Short {
    /// Factor for the duration of `run` steps.
    pub time: f64,
    /// Factor for all rates.
    pub rate: f64,
}

impl Default for Short {
    fn default() -> Self {
        Self {
            time: 0.2,
            rate: 0.5,
        }
    }
}

impl Drill {
    /// Reads and checks a file.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let text = built_in::read(path).with_context(|| {
            format!(
                "cannot read drill file {} (`meridian drill list` shows the built-in drills)",
                path.display()
            )
        })?;
        Self::parse(&text).with_context(|| format!("invalid drill file {}", path.display()))
    }

    /// Reads and checks a drill's text.
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let drill: Self = toml::from_str(text).map_err(|error| {
            let message = suggest::with_nearest(&error.to_string());
            let hint = cluster_cli_connection::no_break_space_hint(text, &error);
            anyhow::anyhow!("{}{hint}", message.trim_end())
        })?;
        drill.check()?;
        drill.check_values()?;
        Ok(drill)
    }

    /// The drill with its times and rates shortened.
    #[must_use]
    pub fn shortened(mut self) -> Self {
        self.workload.orders_per_second *= self.short.rate;
        self.workload.cart_signals_per_second *= self.short.rate;
        self.workload.updates_per_second *= self.short.rate;
        self.workload.interventions_per_second *= self.short.rate;
        self.workload.mix_per_second *= self.short.rate;
        for step in &mut self.steps {
            let shorten = |length: &mut Span| {
                *length = length.scaled(self.short.time).max(Span::millis(500));
            };
            match &mut step.action {
                Action::Run { length, .. } => shorten(length),
                Action::Overload(step) => {
                    shorten(&mut step.measure);
                    shorten(&mut step.length);
                }
                Action::StartTimers {
                    shortest,
                    longest,
                    count,
                    ..
                } => {
                    shorten(shortest);
                    shorten(longest);
                    *count = (f64::from(*count) * self.short.rate).ceil() as u32;
                }
                Action::GrowGiant { tasks, .. } => {
                    *tasks = (f64::from(*tasks) * self.short.time).ceil() as u32;
                }
                Action::Poison { crowd, .. } => *crowd = crowd.div_ceil(50),
                _ => {}
            }
        }
        self
    }

    /// Whether clocks are set so far ahead that closed workflows are deleted by their retention.
    pub fn outlives_retention(&self) -> bool {
        let retention = self.world.retention;
        let mut steps = self.steps.iter();
        steps.any(|step| matches!(step.action, Action::SetClock { ahead: Some(by), .. } if by > retention))
    }

    /// Whether it can only run simulated.
    pub fn is_simulated_only(&self) -> bool {
        let mut steps = self.steps.iter();
        self.world.backup
            || (self.world.witness && self.world.tls)
            || steps.any(|step| step.action.is_simulated_only())
    }

    fn check(&self) -> anyhow::Result<()> {
        anyhow::ensure!(!self.steps.is_empty(), "a drill needs at least one step");
        anyhow::ensure!(
            (1..=4).contains(&self.world.clusters.len()),
            "world.clusters must name one to four clusters"
        );
        let plain =
            |n: &String| !n.is_empty() && n.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        anyhow::ensure!(
            plain(&self.name) && self.world.clusters.iter().all(plain),
            "drill and cluster names may contain only letters, digits and dashes"
        );
        self.check_stores()?;
        anyhow::ensure!(
            self.workload.orders_per_second > 0.0 && self.workload.orders_per_second.is_finite(),
            "workload.orders_per_second must be greater than 0"
        );
        anyhow::ensure!(
            self.workload.running
                || !(self.workload.regional_worker || self.limits.running_delay.is_some()),
            "workload.regional_worker and limits.running_delay need workload.running"
        );
        anyhow::ensure!(
            self.world.tls || !self.world.tokens,
            "world.tokens requires tls = true, because tokens are not sent in plaintext"
        );
        let named = [
            &self.workload.clients,
            &self.workload.workers,
            &self.world.namespace_in,
        ];
        let named = named.into_iter().flatten();
        named
            .chain(self.world.other_shards.keys())
            .chain(self.world.other_stores.keys())
            .try_for_each(|name| self.known(name))?;
        for step in &self.steps {
            step.action.check_phase()?;
            for name in step.action.clusters() {
                self.known(name)
                    .with_context(|| format!("step {:?}", step.describe()))?;
            }
        }
        Ok(())
    }

    fn known(&self, cluster: &str) -> anyhow::Result<()> {
        let clusters = &self.world.clusters;
        if clusters.iter().any(|c| c == cluster) {
            return Ok(());
        }
        let nearest = suggest::nearest(cluster, clusters.iter().map(String::as_str));
        anyhow::bail!(
            "there is no cluster {cluster:?} in this drill{}",
            nearest
                .map(|n| format!("; did you mean {n:?}?"))
                .unwrap_or_default()
        )
    }

    /// The clusters clients call first.
    pub fn client_sides(&self) -> &[String] {
        or_all(&self.workload.clients, &self.world.clusters)
    }

    /// The clusters workers poll.
    pub fn worker_sides(&self) -> &[String] {
        or_all(&self.workload.workers, &self.world.clusters)
    }
}

fn or_all<'a>(some: &'a [String], all: &'a [String]) -> &'a [String] {
    if some.is_empty() { all } else { some }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: &str = r#"
        name = "small"
        title = "t"
        summary = "s"
        [limits]
        rto = "30s"
        [[steps]]
        do = "run"
        for = "10s"
        [[steps]]
        do = "switchover"
        to = "east"
        max_pause = "5s"
        say = "move"
    "#;

    #[test]
    fn a_small_file_reads_with_defaults_and_shortens() {
        let drill = Drill::parse(SMALL).expect("reads");
        assert_eq!(drill.world.clusters, ["west", "east"]);
        assert_eq!(drill.limits.loss, Loss::None);
        assert_eq!(drill.steps[1].say.as_deref(), Some("move"));
        let short = drill.shortened();
        assert!(
            matches!(short.steps[0].action, Action::Run { length, .. } if length == Span::seconds(2))
        );
    }

    #[test]
    fn a_misspelt_key_names_the_nearest() {
        let says = |text: &str| format!("{:#}", Drill::parse(text).expect_err("refused"));
        let limit = says(&SMALL.replace("rto =", "rtoo ="));
        assert!(limit.contains("did you mean `rto`"), "{limit}");
        let field = says(&SMALL.replace("max_pause", "maxpause"));
        assert!(field.contains("did you mean `max_pause`"), "{field}");
        let action = says(&SMALL.replace("\"switchover\"", "\"swichover\""));
        assert!(action.contains("did you mean `switchover`"), "{action}");
        let cluster = says(&SMALL.replace("\"east\"", "\"eats\""));
        assert!(cluster.contains("did you mean \"east\""), "{cluster}");
    }

    #[test]
    fn the_drills_of_this_repository_read() {
        let mut drills = Vec::new();
        for folder in ["drills", "simulated", "field", "stores"] {
            let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
            for entry in std::fs::read_dir(folder).expect("a folder of drills") {
                let path = entry.expect("entry").path();
                let drill = Drill::read(&path).unwrap_or_else(|e| panic!("{e:#}"));
                drill
                    .check_settings()
                    .unwrap_or_else(|e| panic!("{path:?}: {e:#}"));
                let file = path.file_stem().and_then(|s| s.to_str());
                assert_eq!(file, Some(&*drill.name), "a drill's file has its name");
                drills.push(drill.name);
            }
        }
        // Not to be lost by accident; a new one need not be here.
        for name in [
            "active-killed",
            "certificate-rotation",
            "history-host-killed",
            "overload",
            "partition-and-divergence",
            "poison-row",
            "standby-wiped",
            "store-outage-with-timers",
            "switchover-buffered-signals",
            "switchover-interrupted",
            "switchover-under-load",
            "updates-in-flight",
        ] {
            assert!(drills.iter().any(|drill| drill == name), "{name} is gone");
        }
    }
}
