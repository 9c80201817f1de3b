//! `meridian server` and `meridian schema`: one node for production, and its database.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use anyhow::Context;
use clap::{Args, Subcommand};
use cluster_audit::{Action, Actor, AuditLog};
use cluster_membership::Role;
use cluster_runtime::{
    Env, Random, SystemClock, Tasks,
    telemetry::{LogFormat, init_logs},
    terminal::{escape, shell_option},
};
use futures::future::LocalBoxFuture;
use namespaces::clusters::key::{self, KeyStep};
use proto_ids::Timestamp;
use schema_store::Store;
use serde_json::json;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::{
    Node, NodeStore,
    config::{self, NodeConfig},
    datastore::{self, SchemaAction},
    dynamic,
    from_env::{self, AutoSetup},
    node::own_cluster,
    otlp,
    output::Output,
    statsd, stopped, tls, working_directory,
};

/// The time for the last spans and metrics after the node has stopped.
const FLUSH_WITHIN: Duration = Duration::from_secs(3);

/// One node.
#[derive(Clone, Debug, Args)]
pub struct ServerArgs {
    /// Configuration file (YAML, with Temporal's keys).
    #[arg(long, short, required_unless_present = "from_env")]
    pub config: Option<PathBuf>,
    /// Read the environment variables of Temporal's image, such as DB and POSTGRES_SEEDS, instead
    /// of a file. Also sets up the database and the default namespace. See docs/guides/containers.md.
    #[arg(long, conflicts_with = "config")]
    pub from_env: bool,
    /// Comma-separated services to run: frontend, history, matching, worker. Defaults to all.
    #[arg(long, value_delimiter = ',')]
    pub services: Vec<Role>,
    /// Validate the configuration and exit.
    #[arg(long)]
    pub check: bool,
}

/// The database's schema.
#[derive(Clone, Debug, Subcommand)]
pub enum SchemaCommand {
    /// Create the schema in an empty database.
    Setup(SchemaArgs),
    /// Upgrade the schema to the latest version.
    Upgrade(SchemaArgs),
    /// Print the current and the latest schema version.
    Status(SchemaArgs),
    /// Assign the database to the cluster named in the configuration.
    ///
    /// Use this after the cluster was started under a wrong name. Stop every process of the cluster
    /// first.
    Adopt(AuditedArgs),
    /// Mark the database as restored from a backup.
    ///
    /// The cluster gets a new ID and pauses writes to its replicated namespaces until a failover.
    /// A separate visibility store is emptied, and filled again from the runs.
    /// An SQLite file that was restored without its .mark file is detected automatically. Stop
    /// every process of the cluster first. See docs/runbooks/restored-database.md.
    Restored(AuditedArgs),
    /// Rotate the gossip key of a running cluster.
    ///
    /// The processes of the cluster use this key for membership messages. The rotation takes about
    /// a minute. If it is interrupted, run the command again to resume.
    ChangeKey(AuditedArgs),
}

/// Names the database by the configuration of its cluster.
#[derive(Clone, Debug, Args)]
pub struct SchemaArgs {
    /// Configuration file of the cluster.
    #[arg(long, short)]
    pub config: PathBuf,
}

/// The same for a change that the audit log tells of.
#[derive(Clone, Debug, Args)]
pub struct AuditedArgs {
    /// The database.
    #[command(flatten)]
    pub database: SchemaArgs,
    /// Reason to record in the audit log.
    #[arg(long, default_value = "")]
    pub reason: String,
    /// Identity to record in the audit log.
    #[arg(long, env = "USER", hide_env_values = true, default_value = "")]
    pub identity: String,
}

/// Runs one node until a signal or a failure.
///
/// Boxed: the code of an `async fn` is generated where it is awaited, here once more for the binary.
pub fn server(args: ServerArgs, env: Env) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(run_server(args, env))
}

async fn run_server(args: ServerArgs, env: Env) -> anyhow::Result<ExitCode> {
    let (config, source) = match &args.config {
        Some(path) => (config::load(path)?, path.clone()),
        None => from_env::load().await?,
    };
    let setup = args.from_env.then(AutoSetup::read).transpose()?;
    let services = match args.from_env && args.services.is_empty() {
        true => from_env::services()?,
        false => args.services,
    };
    let roles: BTreeSet<Role> = match services.is_empty() {
        true => Role::ALL.into_iter().collect(),
        false => services.into_iter().collect(),
    };
    config.check_ports(&roles)?;
    if args.check {
        let checked = check(&source, &config).await;
        return match working_directory::advice(&config, &source) {
            Some(advice) => checked.context(advice),
            None => checked,
        };
    }
    logs(&config)?;
    for note in crate::trust_notes::find(&config).await {
        tracing::warn!(file = %source.display(), "{note}");
    }
    for notice in &config.notices {
        tracing::info!(file = %source.display(), "{notice}");
    }
    if let Some(setup) = &setup {
        setup.prepare_datastores(&config).await?;
    }
    let statsd = config.statsd.clone();
    let node = Node::start(env.clone(), NodeStore::Configured, config, &roles).await?;
    let mut stop_signal = StopSignal::catch()?;
    let exporters = Tasks::new("exporters");
    otlp::start(&env, node.cluster(), node.metrics(), &exporters);
    if let Some(statsd) = statsd {
        statsd::start(statsd, node.metrics().clone(), &exporters);
    }
    let failed = async {
        if let Some(setup) = setup
            && let Err(error) = setup.register_namespace(node.manager()).await
        {
            return error;
        }
        node.failed().await
    };
    let broken = tokio::select! {
        biased;
        () = stop_signal.came() => None,
        failure = failed => Some(failure),
    };
    let stopped = node.stop().await;
    exporters.shutdown(FLUSH_WITHIN).await;
    stopped.context("cannot stop the node cleanly")?;
    match broken {
        Some(failure) => Err(failure.context("the node stopped after a fatal error")),
        None => Ok(ExitCode::SUCCESS),
    }
}

/// Says what a start would say before it reaches for the database or opens a port.
async fn check(source: &Path, config: &NodeConfig) -> anyhow::Result<ExitCode> {
    tls::check(&config.tls).await?;
    datastore::check_files(config)?;
    let mut notes = config.notices.clone();
    notes.extend(crate::node::provider_problems(config));
    let issuers = config.authorization.iter().flat_map(|it| &it.issuers);
    notes.extend(issuers.flat_map(|issuer| {
        let missing = issuer.keys.files().filter(|file| !file.exists());
        missing.map(|file| {
            format!(
                "{} is missing, so the keys of {} cannot be read",
                file.display(),
                issuer.name
            )
        })
    }));
    notes.extend(crate::trust_notes::find(config).await);
    if let Some(dynamic) = &config.dynamic {
        notes.extend(dynamic::check(dynamic)?);
    }
    for note in notes {
        println!("note: {}", escape(&note));
    }
    println!(
        "{}: good, cluster {} with {} shards",
        source.display(),
        config.cluster.name,
        config.cluster.shards
    );
    Ok(ExitCode::SUCCESS)
}

/// Works on the schema.
///
/// Boxed: the code of an `async fn` is generated where it is awaited, here once more for the binary.
pub fn schema(command: SchemaCommand) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    schema_with(command, Output::Text)
}

/// Like [`schema`], in the given format.
pub fn schema_with(
    command: SchemaCommand,
    output: Output,
) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(run_schema(command, output))
}

async fn run_schema(command: SchemaCommand, output: Output) -> anyhow::Result<ExitCode> {
    let (SchemaCommand::Setup(args)
    | SchemaCommand::Upgrade(args)
    | SchemaCommand::Status(args)
    | SchemaCommand::Adopt(AuditedArgs { database: args, .. })
    | SchemaCommand::Restored(AuditedArgs { database: args, .. })
    | SchemaCommand::ChangeKey(AuditedArgs { database: args, .. })) = &command;
    let config = config::load(&args.config)?;
    working_directory::check_database(&config, &args.config)?;
    match command {
        SchemaCommand::Setup(_) => of_each(&config, SchemaAction::Setup, output)
            .await
            .context("cannot set up the schema"),
        SchemaCommand::Upgrade(_) => {
            // A step that waits for a lock logs the session that holds it. An error here means that
            // the embedding program has set up logging, which serves as well.
            let _ = init_logs(LogFormat::Pretty, "schema_sql=warn");
            crate::schema_guard::check_running_hosts(&config).await?;
            let upgraded = of_each(&config, SchemaAction::Upgrade, output).await;
            upgraded.context("cannot upgrade the schema")
        }
        SchemaCommand::Status(_) => of_each(&config, SchemaAction::Status, output)
            .await
            .context("cannot read the schema status"),
        SchemaCommand::Adopt(args) => {
            let store = open_alone(&config).await?;
            let act = adopt(&config, &store, output);
            audited(&config, &store, args, "AdoptDatabase", act).await
        }
        SchemaCommand::Restored(args) => {
            let store = open_alone(&config).await?;
            let act = restored(&config, &store, output);
            audited(&config, &store, args, "RestoreDatabase", act).await
        }
        SchemaCommand::ChangeKey(args) => {
            anyhow::ensure!(
                !config.membership.alone,
                "the cluster runs as a single process, so it has no gossip key to change"
            );
            let store = open(&config).await?;
            let act = change_key(&config, &store, output);
            audited(&config, &store, args, "ChangeGossipKey", act).await
        }
    }
}

/// Does `act` between its two entries in the audit log.
async fn audited(
    config: &NodeConfig,
    store: &Store,
    args: AuditedArgs,
    what: &str,
    act: impl Future<Output = anyhow::Result<ExitCode>>,
) -> anyhow::Result<ExitCode> {
    let cluster = &config.cluster.name;
    let log = AuditLog::new(
        store.audit.clone(),
        cluster,
        SystemClock::shared(),
        Default::default(),
    );
    let actor = Actor {
        who: args.identity,
        why: args.reason,
        ..Default::default()
    };
    let action = Action {
        what: what.to_owned(),
        target: cluster.clone(),
        ..Default::default()
    };
    let begun = log
        .begin(&actor, action)
        .await
        .context("cannot write to the audit log")?;
    let done = act.await;
    let failed = done.as_ref().err().map(|error| format!("{error:#}"));
    log.end(begun, failed.as_deref(), String::new()).await;
    done
}

/// Applies the action to each datastore, and prints its schema version.
async fn of_each(
    config: &NodeConfig,
    action: SchemaAction,
    output: Output,
) -> anyhow::Result<ExitCode> {
    let mut databases = Vec::new();
    let skipped = datastore::schema(config, action, |status| {
        output.line(&format!(
            "{}: version {} of {}",
            status.database, status.version, status.latest
        ));
        databases.push(json!({
            "database": status.database,
            "version": status.version,
            "latest": status.latest,
        }));
    })
    .await?;
    output.document(&databases.into());
    if let Some(error) = skipped {
        datastore::warn_of_skipped_secondary(&error.into());
    }
    Ok(ExitCode::SUCCESS)
}

async fn restored(config: &NodeConfig, store: &Store, output: Output) -> anyhow::Result<ExitCode> {
    let done =
        namespaces::clusters::restored::settle(&own_cluster(config), store, &Random::system())
            .await
            .context("cannot mark the database as restored")?;
    output.line(&format!(
        "cluster {} now has ID {}",
        config.cluster.name, done.cluster_id
    ));
    datastore::visibility::clear_separate(config, store, output).await;
    output.document(&json!({
        "cluster": config.cluster.name,
        "cluster_id": done.cluster_id,
        "paused_namespaces": Vec::from_iter(done.held.iter().map(ToString::to_string)),
    }));
    for namespace in done.held {
        output.line(&format!(
            "writes to namespace {} are paused until a failover: run `meridian \
             namespace failover {} --to CLUSTER` with --address set to \
             another cluster of the namespace",
            escape(namespace.as_ref()),
            shell_option("--namespace", namespace.as_ref())
        ));
    }
    Ok(ExitCode::SUCCESS)
}

async fn change_key(
    config: &NodeConfig,
    store: &Store,
    output: Output,
) -> anyhow::Result<ExitCode> {
    let known_within = key::known_within(&dynamic::settings(config.dynamic.as_ref())?);
    let own = own_cluster(config);
    loop {
        let step = key::change_key(&own, store.cluster.as_ref(), &Random::system()).await;
        let said =
            match step.context("cannot rotate the gossip key; run the command again to resume")? {
                KeyStep::Announced => "the new key is accepted; the old key is still in use",
                KeyStep::Replaced => "the new key is in use; the old key is still accepted",
                KeyStep::Done => {
                    output.line("key rotation complete: the old key is no longer accepted");
                    output.document(&json!({ "cluster": config.cluster.name }));
                    return Ok(ExitCode::SUCCESS);
                }
            };
        output.line(&format!(
            "{said}; waiting {known_within:?} for every process to load the change"
        ));
        tokio::time::sleep(known_within).await;
    }
}

async fn open(config: &NodeConfig) -> anyhow::Result<Store> {
    Ok(datastore::open_default(config, &Default::default())
        .await?
        .0)
}

/// The store, which no process of the cluster uses.
async fn open_alone(config: &NodeConfig) -> anyhow::Result<Store> {
    let store = open(config).await?;
    let now = Timestamp::from_nanos(SystemClock::shared().now_nanos());
    stopped::confirm(store.cluster.as_ref(), now).await?;
    Ok(store)
}

async fn adopt(config: &NodeConfig, store: &Store, output: Output) -> anyhow::Result<ExitCode> {
    let done = namespaces::clusters::adopt::adopt(&own_cluster(config), store, &Random::system())
        .await
        .context("cannot assign the database to the cluster")?;
    let cluster = &config.cluster.name;
    if done.is_empty() {
        output.line(&format!(
            "the database already belongs to cluster {cluster}"
        ));
    }
    for change in &done {
        output.line(&escape(change));
    }
    output.document(&json!({ "cluster": cluster, "changes": done }));
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn logs(config: &NodeConfig) -> anyhow::Result<()> {
    let filter = std::env::var("RUST_LOG")
        .ok()
        .or_else(|| config.log_filter.clone());
    let format = if config.log_json {
        LogFormat::Json
    } else {
        LogFormat::Pretty
    };
    init_logs(format, filter.as_deref().unwrap_or("info")).context("cannot set up logging")
}

/// Ctrl-C and SIGTERM, which are caught from the moment this is made. Whoever says that it serves has to have one by then:
/// the next moment may bring the signal.
pub(crate) struct StopSignal {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignal {
    pub(crate) fn catch() -> anyhow::Result<Self> {
        let caught = |kind| signal(kind).context("cannot install the SIGINT and SIGTERM handlers");
        Ok(Self {
            interrupt: caught(SignalKind::interrupt())?,
            terminate: caught(SignalKind::terminate())?,
        })
    }

    /// Returns when one of them has come.
    pub(crate) async fn came(&mut self) {
        tokio::select! {
            biased;
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}
