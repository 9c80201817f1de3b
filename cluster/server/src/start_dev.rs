//! `meridian server start-dev`: one cluster with the flags of Temporal's development server, so
//! that the SDKs' test environments can start Meridian by its path.

mod args;
mod network;

use std::{io::Write, net::SocketAddr, path::Path, process::ExitCode, sync::Arc, time::Duration};

use anyhow::Context;
use cluster_membership::Role;
use cluster_runtime::{Env, settings::FOREVER};
use futures::future::LocalBoxFuture;
use namespaces::{
    Manager, Refusal,
    rules::{self, Registration, Update},
};
use proto_messages::{attributes::CUSTOM, temporal::api::namespace::v1::NamespaceConfig};
use serde_json::{Map, Value, json};

pub use self::args::StartDevArgs;
use self::network::DevNetwork;
use crate::{
    DEFAULT_NAMESPACE, Node, NodeStore,
    commands::{StopSignal, logs},
    config::{self, DatastoreConfig, DynamicConfig, HttpConfig, NodeConfig},
};

const RETENTION: Duration = Duration::from_secs(24 * 3_600);

/// Settings that SDKs pass unasked. Meridian always behaves as they request, so it does not warn.
const IMPLIED_SETTINGS: [(&str, bool); 1] = [("frontend.enableServerVersionCheck", false)];

/// Runs a development server until a signal or a failure.
pub fn start_dev(
    args: StartDevArgs,
    env: Env,
) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(run(args, env))
}

async fn run(args: StartDevArgs, mut env: Env) -> anyhow::Result<ExitCode> {
    args.check_supported()?;
    let config = node_config(&args)?;
    logs(&config)?;
    for notice in args.ignored() {
        tracing::warn!("{notice}");
    }
    if let Some(database) = &args.db_filename {
        forget_deleted(database)?;
    }
    if args.log_config {
        eprintln!("{config:#?}");
    }
    let network = Arc::new(DevNetwork::new(env.network));
    env.network = network.clone();
    let node = start_node(&args, config, env).await?;
    let served = serve(&args, &node, &network).await;
    let stopped = node.stop().await;
    served.and(stopped).map(|()| ExitCode::SUCCESS)
}

/// Removes the files that a deleted database has left beside it. A production server refuses to start
/// then, but deleting the file is how a developer resets this one.
fn forget_deleted(database: &Path) -> anyhow::Result<()> {
    let is_missing = |error: &std::io::Error| error.kind() == std::io::ErrorKind::NotFound;
    // A link to a volume that is not mounted is not a deleted file.
    if !database.symlink_metadata().is_err_and(|e| is_missing(&e)) {
        return Ok(());
    }
    let of_visibility = ["-visibility", "-visibility-wal", "-visibility-shm"];
    for suffix in [".mark", "-wal", "-shm"].into_iter().chain(of_visibility) {
        let mut path = database.as_os_str().to_owned();
        path.push(suffix);
        match std::fs::remove_file(&path) {
            Err(error) if !is_missing(&error) => {
                return Err(error).with_context(|| format!("cannot delete {}", path.display()));
            }
            _ => {}
        }
    }
    Ok(())
}

fn node_config(args: &StartDevArgs) -> anyhow::Result<NodeConfig> {
    let file = json!({
        "log": { "level": args.log_level.replace("never", "off"), "format": args.log_format },
        "persistence": {
            "numHistoryShards": 1,
            "datastores": { "default": { "sql": { "pluginName": "sqlite", "databaseName": "dev" } } },
        },
        "services": { "frontend": { "rpc": { "grpcPort": args.port, "bindOnIP": args.ip } } },
    });
    let mut config = config::parse(&format!("{file:#}"), Path::new("start-dev"), &|_| None)?;
    config.datastore = match args.db_filename.clone() {
        Some(path) => DatastoreConfig::Sqlite { path },
        None => DatastoreConfig::Memory,
    };
    // A file cannot ask for a free port: there, 0 turns the HTTP API off.
    config.http = Some(HttpConfig {
        at: SocketAddr::new(args.ip, args.http_port),
        headers: Vec::new(),
    });
    config.metrics = Some(SocketAddr::new(args.ip, args.metrics_port));
    Ok(config)
}

async fn start_node(args: &StartDevArgs, mut config: NodeConfig, env: Env) -> anyhow::Result<Node> {
    let mut settings = Map::new();
    for (key, value) in &args.dynamic_config_value {
        let is_implied = |(name, implied): &(&str, bool)| name == key && value == implied;
        if !IMPLIED_SETTINGS.iter().any(is_implied) {
            // The last flag for a key wins, in any letter case.
            settings.retain(|earlier, _| !earlier.eq_ignore_ascii_case(key));
            settings.insert(key.clone(), json!([{ "value": value }]));
        }
    }
    let settings = Value::Object(settings).to_string();
    crate::check_settings(&settings).context("invalid --dynamic-config-value")?;
    // SDKs stop the server with SIGKILL, so the file is read once and deleted on return.
    let mut file = tempfile::NamedTempFile::new().context("cannot create a temporary file")?;
    file.write_all(settings.as_bytes())
        .context("cannot write a temporary file")?;
    config.dynamic = Some(DynamicConfig {
        path: file.path().to_owned(),
        interval: FOREVER,
    });
    Node::start(env, NodeStore::Configured, config, &Role::ALL.into()).await
}

async fn serve(args: &StartDevArgs, node: &Node, network: &DevNetwork) -> anyhow::Result<()> {
    let names = args.namespace.iter().map(String::as_str);
    for name in names.chain([DEFAULT_NAMESPACE]) {
        let created = set_up_namespace(args, node.manager(), name).await;
        created.with_context(|| format!("cannot set up namespace {name}"))?;
    }
    let frontend = node.address(Role::Frontend).context("no frontend")?;
    let http = node.http_address().context("no HTTP API")?;
    let metrics = node.metrics_address().context("no metrics endpoint")?;
    let console = match args.console_address() {
        Some(at) if at != http => Some(network.add_alias(http, at).await.with_context(|| {
            format!("cannot listen on {at} for the console; pass --ui-port or --headless")
        })?),
        same_or_none => same_or_none,
    };
    let console = console.map(|at| format!("http://{at}{}", cluster_console::ROOT));
    let http = format!("http://{http}");
    let metrics = format!("http://{metrics}/metrics");
    let mut stop_signal = StopSignal::catch()?;
    network.start_accepting();
    if args.output == "json" {
        let addresses =
            json!({ "server": frontend, "http": http, "metrics": metrics, "console": console });
        println!("{addresses}");
    } else {
        println!("Server:  {frontend}\nHTTP:    {http}\nMetrics: {metrics}");
        if let Some(console) = console {
            println!("Console: {console}");
        }
    }
    tokio::select! {
        biased;
        () = stop_signal.came() => Ok(()),
        failure = node.failed() => Err(failure),
    }
}

/// Registers the namespace and its search attributes, unless the database already has them.
async fn set_up_namespace(
    args: &StartDevArgs,
    manager: &Manager,
    name: &str,
) -> anyhow::Result<()> {
    let registration = Registration {
        name: name.into(),
        retention: RETENTION,
        ..Default::default()
    };
    let mut namespace = match manager.register(registration).await {
        Err(Refusal::NamespaceExists) => manager.get(&name.into()).await?,
        registered => registered?,
    };
    let wanted = args.search_attribute.iter();
    let wanted = wanted.map(|(name, kind)| (name.clone(), i32::from(*kind)));
    let added = rules::add_search_attributes(
        &namespace.custom_search_attribute_aliases,
        &wanted.collect(),
        |kind| CUSTOM.iter().filter(|(_, of)| *of == kind).count(),
    )?;
    if !added.is_empty() {
        let update = Update {
            config: Some(NamespaceConfig {
                custom_search_attribute_aliases: added,
                ..Default::default()
            }),
            ..Default::default()
        };
        namespace = manager.update(&namespace.name, update).await?;
    }
    for (name, kind) in &args.search_attribute {
        let field = namespace.custom_search_attribute_aliases.field(name);
        anyhow::ensure!(
            field.is_some_and(|field| CUSTOM.contains(&(field, *kind))),
            "search attribute {name} already has a type other than {kind:?}"
        );
    }
    Ok(())
}
