//! `meridian witness`: a witness for automatic failover, on SQLite.

use std::{net::SocketAddr, path::PathBuf, process::ExitCode, time::Duration};

use anyhow::Context;
use certs::Source;
use clap::Args;
use cluster_rpc::serve::{Listener, ServeOptions};
use cluster_runtime::{
    Env, TaskKind, Tasks,
    helm_values::{DIGEST_HEADER, DIGEST_VARIABLE},
    telemetry::{LogFormat, init_logs},
};
use futures::future::LocalBoxFuture;
use http::HeaderValue;
use replication_witness::Clients;
use schema_sql::Options;
use tonic::service::Routes;
use tower::util::MapResponseLayer;

use crate::{commands::StopSignal, revocations};

const STOP_WITHIN: Duration = Duration::from_secs(2);

/// A witness on this machine.
#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct WitnessArgs {
    /// Address to listen on.
    #[arg(long, default_value = "127.0.0.1:7230")]
    pub listen: SocketAddr,
    /// SQLite file. Created if it does not exist.
    #[arg(long, value_name = "FILE", default_value = "witness.db")]
    pub data: PathBuf,
    /// The witness's certificate, in PEM.
    #[arg(long, value_name = "FILE", required_unless_present = "no_tls", requires_all = ["tls_key", "tls_client_ca"])]
    pub tls_cert: Option<PathBuf>,
    /// Its private key.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// The CA of the clusters' certificates.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_client_ca: Option<PathBuf>,
    /// Revocation list of that CA. It is reloaded when it changes. Can be repeated.
    #[arg(long, value_name = "FILE", conflicts_with = "no_tls")]
    pub tls_crl: Vec<PathBuf>,
    /// Comma-separated names of the clusters that may use the witness. Without it, any certificate
    /// of the CA can cause a failover.
    #[arg(
        long,
        value_name = "CLUSTERS",
        value_delimiter = ',',
        value_parser = cluster_name,
        conflicts_with = "no_tls"
    )]
    pub allow: Vec<String>,
    /// Accept any client, in plaintext.
    #[arg(long, conflicts_with = "tls_cert")]
    pub no_tls: bool,
    /// Log filter, such as `info` or `debug`.
    #[arg(long, env = "RUST_LOG", default_value = "info")]
    pub log: String,
}

fn cluster_name(text: &str) -> Result<String, &'static str> {
    let name = text.trim();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name.is_empty() || !name.chars().all(is_plain) {
        return Err("expected the names of clusters, as in west,east");
    }
    Ok(name.to_owned())
}

/// Serves until SIGINT or SIGTERM.
pub fn witness(args: WitnessArgs, env: Env) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(async move {
        init_logs(LogFormat::Pretty, &args.log).context("cannot set up logging")?;
        let files = args.tls_client_ca.zip(args.tls_cert).zip(args.tls_key);
        let tls = files.map(|((ca, certificate), key)| Source {
            revoked: args.tls_crl.into_iter().map(Into::into).collect(),
            ..Source::mutual(ca, certificate, key)
        });
        let clients = if args.allow.is_empty() {
            Clients::All
        } else {
            tracing::info!(
                clusters = args.allow.join(","),
                "accepting only these clusters"
            );
            Clients::Clusters(args.allow.into())
        };
        if tls.is_some() && matches!(clients, Clients::All) {
            tracing::warn!(
                "any certificate of the CA can cause a failover; name the clusters with --allow"
            );
        }
        let mut stop_signal = StopSignal::catch()?;
        let tasks = start(&env, args.listen, Options::sqlite(&args.data), tls, clients).await?;
        stop_signal.came().await;
        tasks.shutdown(STOP_WITHIN).await;
        Ok(ExitCode::SUCCESS)
    })
}

/// Returns the tasks that serve.
pub(crate) async fn start(
    env: &Env,
    at: SocketAddr,
    database: Options,
    tls: Option<Source>,
    clients: Clients,
) -> anyhow::Result<Tasks> {
    let tasks = Tasks::new("witness");
    let certificates = match tls {
        Some(source) => Some(certs::Store::open(source).await?),
        None => None,
    };
    let server_tls = certificates.as_ref().map(certs::Store::server);
    let listener = Listener::bind(&env.network, at, server_tls, ServeOptions::public()).await;
    let listener = listener.with_context(|| format!("the witness cannot listen on {at}"))?;
    let opened = schema_sql::open_with_counters(database).await;
    let (store, _) = opened.context("cannot open the witness's database")?;
    if let Some(certificates) = certificates {
        revocations::remember(vec![certificates.clone()], store.record.clone(), &tasks).await?;
        tasks.spawn(TaskKind::Background, "certificates", async move {
            certificates.watch(certs::Store::LOOK_EVERY).await;
        });
    }
    let routes = replication_witness::routes(store.record, env.random.number(), clients);
    listener.serve(&tasks, "witness", with_values_digest(routes)?);
    Ok(tasks)
}

/// Lets `meridian pair` see which Helm values the witness runs.
fn with_values_digest(routes: Routes) -> anyhow::Result<Routes> {
    let Ok(digest) = std::env::var(DIGEST_VARIABLE) else {
        return Ok(routes);
    };
    let digest = HeaderValue::try_from(digest).context(DIGEST_VARIABLE)?;
    let add_header = MapResponseLayer::new(move |mut response: http::Response<_>| {
        response.headers_mut().insert(DIGEST_HEADER, digest.clone());
        response
    });
    Ok(routes.into_axum_router().layer(add_header).into())
}
