//! `meridian pair init`: its options, and the report of what it wrote and what to do next.

use std::{
    fs,
    io::ErrorKind,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, bail};
use clap::Args;
use cluster_cli_connection::DEFAULT_NAMESPACE;
use cluster_runtime::terminal::shell_word;
use serde::Serialize;

use super::{
    files,
    layout::{self, Layout},
};
use crate::{
    Format,
    certificates::{ClusterHost, host_name},
};

/// The options of `meridian pair init`.
#[derive(Clone, Debug, Args)]
pub struct InitArgs {
    /// A cluster's name, and the DNS name or IPv4 address at which others reach it. Give it twice.
    /// The first is the master cluster.
    #[arg(long, value_name = "NAME=HOST", required = true)]
    pub site: Vec<ClusterHost>,
    /// A cluster's empty database, as postgres://USER@HOST[:PORT]/DATABASE or mysql://..., with
    /// optional driver options such as ?sslmode=verify-full. A cluster without one uses SQLite.
    ///
    /// The server reads the password from the variable DATABASE_PASSWORD, or with --helm from the
    /// key `password` of the secret meridian-database.
    #[arg(long, value_name = "NAME=URL")]
    pub database: Vec<String>,
    /// Namespace that the client certificate may use, and that `pair connect` registers.
    #[arg(long, short, default_value = DEFAULT_NAMESPACE, value_parser = layout::namespace)]
    pub namespace: String,
    /// Number of history shards. It cannot change later.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=16_384))]
    pub shards: u16,
    /// Also configure HAProxy on this host, to send clients to the active cluster. The clusters
    /// then serve health checks and metrics to the network, on port 9090 without TLS.
    #[arg(long, value_name = "HOST", value_parser = host_name, conflicts_with = "helm")]
    pub balancer: Option<String>,
    /// Also configure a witness for automatic failover on this host.
    #[arg(long, value_name = "HOST", value_parser = host_name)]
    pub witness: Option<String>,
    /// Write values and secrets for the Helm chart instead of configuration files.
    #[arg(long)]
    pub helm: bool,
    /// Directory to create.
    #[arg(long, default_value = "pair")]
    pub dir: PathBuf,
    /// Output format.
    #[arg(long, short, value_enum, default_value_t = Format::Text)]
    pub output: Format,
}

#[derive(Debug, Serialize)]
struct PairFiles {
    directory: String,
    /// Relative to `directory`, without the files of the CAs.
    files: Vec<String>,
    next_steps: Vec<String>,
}

pub(super) fn run(args: &InitArgs) -> anyhow::Result<ExitCode> {
    let layout = Layout::new(args)?;
    let report = PairFiles {
        directory: args.dir.display().to_string(),
        files: create(&args.dir, &layout)?,
        next_steps: next_steps(&args.dir, &layout),
    };
    args.output.print(&report, |report| {
        let (count, directory) = (report.files.len(), &report.directory);
        let mut lines = vec![format!("wrote {count} files to {directory}. Next:")];
        lines.extend(report.next_steps.iter().map(|step| format!("  {step}")));
        lines
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Creates the directory with all its files, and removes it again after a failure.
fn create(dir: &Path, layout: &Layout) -> anyhow::Result<Vec<String>> {
    match fs::DirBuilder::new().mode(0o700).create(dir) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => bail!(
            "{} already exists, and nothing was changed; name a new directory with --dir",
            dir.display()
        ),
        created => created.with_context(|| format!("cannot create {}", dir.display()))?,
    }
    // The first error is the one to report. A leftover directory is reported by the next attempt.
    files::write(dir, layout).inspect_err(|_| drop(fs::remove_dir_all(dir)))
}

fn next_steps(dir: &Path, layout: &Layout) -> Vec<String> {
    let path = |name: &str| shell_word(&dir.join(name).display().to_string());
    let mut steps = Vec::new();
    for site in &layout.sites {
        let (name, host) = (&site.name, &site.host);
        steps.push(match layout.is_helm {
            true => format!(
                "install {name}, and point {host} at its frontend service: kubectl apply -f {} && \
                 helm install {name} CHART -f {} --set server.image.repository=IMAGE",
                path(&format!("{name}/secrets.json")),
                path(&format!("{name}/values.yaml")),
            ),
            false => format!("copy {} to {host}, and run its start.sh", path(name)),
        });
    }
    if let Some(host) = &layout.witness {
        let folder = path("witness");
        steps.push(format!("copy {folder} to {host}, and run its start.sh"));
    }
    if let Some(host) = &layout.balancer {
        steps.push(format!(
            "run HAProxy on {host} with {}",
            path("haproxy.cfg")
        ));
    }
    let [first, second] = &layout.sites;
    steps.push(format!(
        "connect the clusters: meridian pair connect --config-file {} --profile {} --also-profile {}",
        path("temporal.toml"),
        first.name,
        second.name
    ));
    steps.push(format!("give {} to clients and workers", path("client")));
    steps.push(format!(
        "for the console at https://{}:7243/console, trust {} in your browser, and import the \
         result of: openssl pkcs12 -export -in {} -inkey {} -out operator.p12",
        first.host,
        path("operator/ca.pem"),
        path("operator/operator.pem"),
        path("operator/operator.key")
    ));
    steps.push(format!(
        "keep {} secret and off the servers; certificates expire in a year, and renewal needs it",
        path("ca")
    ));
    steps
}
