//! `meridian server` and `meridian schema`: one node for production, and its database.

use std::{collections::BTreeSet, path::PathBuf, process::ExitCode, time::Duration};

use anyhow::Context;
use clap::{Args, Subcommand};
use cluster_audit::{Action, Actor, AuditLog};
use cluster_membership::Role;
use cluster_runtime::{
    Env, Random, SystemClock,
    telemetry::{LogFormat, init_logs},
};
use futures::future::LocalBoxFuture;
use namespaces::clusters::key::{self, KeyStep};
use proto_ids::Timestamp;
use schema_sql::{Pem, SchemaStatus};
use schema_store::{Store, StoreError};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::{
    Node, NodeStore,
    config::{self, DatastoreConfig, NodeConfig},
    dynamic,
    node::{own_cluster, sql_databases, store_options},
    tls,
};

/// A process that was seen within this may still run.
const MEMBERS_LATELY: Duration = Duration::from_secs(60);

/// One node.
#[derive(Clone, Debug, Args)]
pub struct ServerArgs {
    /// The configuration file (YAML, with Temporal's keys).
    #[arg(long, short)]
    pub config: PathBuf,
    /// Services this process runs, separated by commas: frontend, history, matching, worker. All by default.
    #[arg(long, value_delimiter = ',')]
    pub services: Vec<Role>,
    /// Only check the configuration.
    #[arg(long)]
    pub check: bool,
}

/// The database's schema.
#[derive(Clone, Debug, Subcommand)]
pub enum SchemaCommand {
    /// Create the schema in an empty database.
    Setup(SchemaArgs),
    /// Bring the schema to the newest version.
    Upgrade(SchemaArgs),
    /// Tell the schema's version.
    Status(SchemaArgs),
    /// Give the database to the cluster that the configuration names, after a start under a wrong name. Stop every
    /// process of the cluster first.
    Adopt(AuditedArgs),
    /// Say that the database is a copy that was put back: the cluster gets a new id, and holds its namespaces that
    /// other clusters have, too. An SQLite file that was put back without its mark says so itself. Stop every process
    /// of the cluster first.
    Restored(AuditedArgs),
    /// Give the processes of the cluster a new key for what they tell each other, while they run. It takes about a minute;
    /// stopped in the midst of it, it goes on when it is run again.
    ChangeKey(AuditedArgs),
}

/// Names the database by the configuration of its cluster.
#[derive(Clone, Debug, Args)]
pub struct SchemaArgs {
    /// The configuration file.
    #[arg(long, short)]
    pub config: PathBuf,
}

/// The same for a change that the audit log tells of.
#[derive(Clone, Debug, Args)]
pub struct AuditedArgs {
    /// The database.
    #[command(flatten)]
    pub database: SchemaArgs,
    /// Why, for the audit log.
    #[arg(long, default_value = "")]
    pub reason: String,
    /// Who you are, for the audit log.
    #[arg(long, env = "USER", hide_env_values = true, default_value = "")]
    pub identity: String,
}

/// Runs one node until a signal or a failure.
///
/// Boxed: the code of an `async fn` is generated where it is awaited, here once more for the binary.
pub fn server(args: ServerArgs) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(run_server(args))
}

async fn run_server(args: ServerArgs) -> anyhow::Result<ExitCode> {
    let config = config::load(&args.config)?;
    let roles: BTreeSet<Role> = match args.services.is_empty() {
        true => Role::ALL.into_iter().collect(),
        false => args.services.iter().copied().collect(),
    };
    config.check_ports(&roles)?;
    if args.check {
        return check(&args, &config).await;
    }
    logs(&config)?;
    for notice in &config.notices {
        tracing::info!(file = %args.config.display(), "{notice}");
    }
    let node = Node::start(Env::system(), NodeStore::Configured, config, &roles).await?;
    let mut stop_signal = StopSignal::catch()?;
    let broken = tokio::select! {
        biased;
        () = stop_signal.came() => None,
        failure = node.failed() => Some(failure),
    };
    node.stop().await.context("stop the node")?;
    match broken {
        Some(failure) => Err(failure.context("the node cannot go on")),
        None => Ok(ExitCode::SUCCESS),
    }
}

/// Says what a start would say before it reaches for the database or opens a port.
async fn check(args: &ServerArgs, config: &NodeConfig) -> anyhow::Result<ExitCode> {
    tls::check(&config.tls).await?;
    for datastore in config.datastores() {
        let DatastoreConfig::Postgres(postgres) = datastore else {
            continue;
        };
        let certificate = postgres.tls.certificate.as_ref();
        let all = certificate.into_iter().flat_map(|(file, key)| [file, key]);
        for pem in all.chain(&postgres.tls.root_ca) {
            let Pem::File(file) = pem else { continue };
            std::fs::File::open(file)
                .with_context(|| format!("read {} for TLS with the database", file.display()))?;
        }
    }
    let mut notes = config.notices.clone();
    if let Some(dynamic) = &config.dynamic {
        notes.extend(dynamic::check(dynamic)?);
    }
    for note in notes {
        println!("note: {note}");
    }
    println!(
        "{}: good, cluster {} with {} shards",
        args.config.display(),
        config.cluster.name,
        config.cluster.shards
    );
    Ok(ExitCode::SUCCESS)
}

/// Works on the schema.
///
/// Boxed: the code of an `async fn` is generated where it is awaited, here once more for the binary.
pub fn schema(command: SchemaCommand) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(run_schema(command))
}

async fn run_schema(command: SchemaCommand) -> anyhow::Result<ExitCode> {
    let (SchemaCommand::Setup(args)
    | SchemaCommand::Upgrade(args)
    | SchemaCommand::Status(args)
    | SchemaCommand::Adopt(AuditedArgs { database: args, .. })
    | SchemaCommand::Restored(AuditedArgs { database: args, .. })
    | SchemaCommand::ChangeKey(AuditedArgs { database: args, .. })) = &command;
    let config = config::load(&args.config)?;
    match command {
        SchemaCommand::Setup(_) => of_each(&config, schema_sql::schema_setup)
            .await
            .context("set up the schema"),
        SchemaCommand::Upgrade(_) => of_each(&config, schema_sql::schema_upgrade)
            .await
            .context("upgrade the schema"),
        SchemaCommand::Status(_) => of_each(&config, schema_sql::schema_status)
            .await
            .context("look at the schema"),
        SchemaCommand::Adopt(args) => {
            let store = open_alone(&config).await?;
            audited(&config, &store, args, "AdoptDatabase", adopt).await
        }
        SchemaCommand::Restored(args) => {
            let store = open_alone(&config).await?;
            audited(&config, &store, args, "RestoreDatabase", restored).await
        }
        SchemaCommand::ChangeKey(args) => {
            anyhow::ensure!(
                !config.membership.alone,
                "the cluster is one process, which tells nobody anything: it has no key to change"
            );
            audited(
                &config,
                &open(&config).await?,
                args,
                "ChangeGossipKey",
                change_key,
            )
            .await
        }
    }
}

/// Does `act` between its two entries in the audit log.
async fn audited(
    config: &NodeConfig,
    store: &Store,
    args: AuditedArgs,
    what: &str,
    act: impl AsyncFnOnce(&NodeConfig, &Store) -> anyhow::Result<ExitCode>,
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
        .context("write to the audit log")?;
    let done = act(config, store).await;
    let failed = done.as_ref().err().map(|error| format!("{error:#}"));
    log.end(begun, failed.as_deref(), String::new()).await;
    done
}

/// Does `act` with the schema of each database, and prints where each stands then.
async fn of_each(
    config: &NodeConfig,
    act: impl AsyncFn(&schema_sql::Options) -> Result<Vec<SchemaStatus>, StoreError>,
) -> anyhow::Result<ExitCode> {
    for options in sql_databases(config) {
        for status in act(&options).await? {
            println!(
                "{}: version {} of {}",
                status.database, status.version, status.latest
            );
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn restored(config: &NodeConfig, store: &Store) -> anyhow::Result<ExitCode> {
    let done =
        namespaces::clusters::restored::settle(&own_cluster(config), store, &Random::system())
            .await
            .context("draw the conclusions from a database that was put back")?;
    println!(
        "cluster {} has the id {}",
        config.cluster.name, done.cluster_id
    );
    for namespace in done.held {
        println!(
            "namespace {namespace} is held until a failover: `meridian namespace failover --namespace {namespace} \
             --to CLUSTER`, asked of another cluster of the namespace"
        );
    }
    Ok(ExitCode::SUCCESS)
}

async fn change_key(config: &NodeConfig, store: &Store) -> anyhow::Result<ExitCode> {
    let known_within = key::known_within(&dynamic::settings(config.dynamic.as_ref())?);
    let own = own_cluster(config);
    loop {
        let step = key::change_key(&own, store.cluster.as_ref(), &Random::system()).await;
        let said = match step.context("change the key")? {
            KeyStep::Announced => "the next key is known beside the one in use",
            KeyStep::Replaced => "the next key is in use, the previous one still counts",
            KeyStep::Done => {
                println!("the previous key counts no more");
                return Ok(ExitCode::SUCCESS);
            }
        };
        println!("{said}; waiting {known_within:?} until every process has read it");
        tokio::time::sleep(known_within).await;
    }
}

async fn open(config: &NodeConfig) -> anyhow::Result<Store> {
    let (options, name) = store_options(&config.datastore);
    let store = schema_sql::open(options).await;
    store.with_context(|| format!("open the {name} store"))
}

/// The store, which no process of the cluster uses.
async fn open_alone(config: &NodeConfig) -> anyhow::Result<Store> {
    let store = open(config).await?;
    let now = SystemClock::shared().now_nanos();
    let lately = Timestamp::from_nanos(now).minus(MEMBERS_LATELY);
    let living = store
        .cluster
        .member_list(lately)
        .await
        .context("read the members")?;
    anyhow::ensure!(
        living.is_empty(),
        "{} processes of the cluster were here within the last minute: stop them all, then try again",
        living.len()
    );
    Ok(store)
}

async fn adopt(config: &NodeConfig, store: &Store) -> anyhow::Result<ExitCode> {
    let done = namespaces::clusters::adopt::adopt(&own_cluster(config), store, &Random::system())
        .await
        .context("give the database to the cluster")?;
    match done.is_empty() {
        true => println!(
            "the database belongs to cluster {} already",
            config.cluster.name
        ),
        false => done.iter().for_each(|line| println!("{line}")),
    }
    Ok(ExitCode::SUCCESS)
}

fn logs(config: &NodeConfig) -> anyhow::Result<()> {
    let filter = std::env::var("RUST_LOG")
        .ok()
        .or_else(|| config.log_filter.clone());
    let format = if config.log_json {
        LogFormat::Json
    } else {
        LogFormat::Pretty
    };
    init_logs(format, filter.as_deref().unwrap_or("info")).context("set up logging")
}

/// Ctrl-C and SIGTERM, which are caught from the moment this is made. Whoever says that it serves has to have one by then:
/// the next moment may bring the signal.
pub(crate) struct StopSignal {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignal {
    pub(crate) fn catch() -> anyhow::Result<Self> {
        let caught = |kind| signal(kind).context("catch the signals that stop this process");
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
