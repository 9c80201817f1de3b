//! `meridian pair init`: its options, and the report of what it wrote and what to do next.

use std::{
    collections::BTreeMap,
    fs,
    io::ErrorKind,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, bail, ensure};
use clap::Args;
use cluster_cli_connection::DEFAULT_NAMESPACE;
use serde::Serialize;

use super::{
    authorities::{Authorities, GATEWAY, WITNESS},
    beside,
    company_ca::CompanyCas,
    description::{self, Backups, Database, Description, Namespace, Protection, Site},
    directory::Directory,
    files::{self, BALANCER},
    from_temporal::{self, TemporalArgs},
    helm_commands::HelmCommands,
    kubernetes_args::KubernetesArgs,
    observed::Observed,
    steps::Steps,
};
use crate::{
    Format,
    certificates::{ClusterHost, Operator, host_name},
};

const FAILOVER_VERSION_INCREMENT: i64 = 100;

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
    /// Namespace that the client certificate may use, and that `pair apply` registers.
    #[arg(long, short, default_value = DEFAULT_NAMESPACE, value_parser = description::namespace_name)]
    pub namespace: String,
    /// Number of history shards. A site keeps it until it gets a new database.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=16_384))]
    pub shards: u16,
    /// Also configure gateways, which clients reach under this name and which hide failovers from
    /// them. Use localhost to run one on each machine of the application.
    #[arg(long, value_name = "HOST", value_parser = host_name)]
    pub gateway: Option<String>,
    /// Also configure HAProxy on this host, to send clients to the active cluster. The clusters
    /// then serve health checks and metrics to the network, on port 9090 without TLS.
    #[arg(long, value_name = "HOST", value_parser = host_name, conflicts_with = "helm")]
    pub balancer: Option<String>,
    /// Also configure a witness for automatic failover on this host.
    #[arg(long, value_name = "HOST", value_parser = host_name)]
    pub witness: Option<String>,
    /// Also allow backups of namespaces below this URI: file:///PATH, s3://BUCKET or gs://BUCKET.
    /// Both sites must reach the same storage.
    #[arg(long, value_name = "URI")]
    pub backup_storage: Option<String>,
    /// Region of the S3 bucket in --backup-storage.
    #[arg(long, value_name = "REGION", requires = "backup_storage")]
    pub backup_region: Option<String>,
    /// Encrypt backups with the keys in this file, which you put on every host of both sites.
    #[arg(long, value_name = "PATH", requires = "backup_storage")]
    pub backup_key_file: Option<String>,
    /// Your own CAs.
    #[command(flatten)]
    pub company: CompanyCas,
    /// Write values and secrets for the Helm chart instead of configuration files.
    #[arg(long)]
    pub helm: bool,
    /// Where the Helm releases run.
    #[command(flatten)]
    pub kubernetes: KubernetesArgs,
    /// The Temporal cluster to migrate from.
    #[command(flatten)]
    pub temporal: TemporalArgs,
    /// The directory of another pair. The new pair gets other failover versions, and must have other
    /// names and databases. Repeat it for each of your pairs.
    #[arg(long, value_name = "DIR", conflicts_with = "from_temporal")]
    pub beside: Vec<PathBuf>,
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

pub(super) async fn run(args: &InitArgs) -> anyhow::Result<ExitCode> {
    let mut description = describe(args)?;
    beside::fit(&mut description, &args.beside)?;
    from_temporal::add(&args.temporal, &mut description).await?;
    let report = create(&args.dir, &description, &args.company)?;
    args.output.print(&report, |report| {
        let (count, directory) = (report.files.len(), &report.directory);
        let mut lines = vec![format!("wrote {count} files to {directory}. Next:")];
        lines.extend(report.next_steps.iter().map(|step| format!("  {step}")));
        lines
    })?;
    Ok(ExitCode::SUCCESS)
}

fn describe(args: &InitArgs) -> anyhow::Result<Description> {
    ensure!(
        args.site.len() == 2,
        "give --site twice, once for each cluster"
    );
    let mut databases = BTreeMap::new();
    for text in &args.database {
        // Errors omit the text, which may contain a password.
        let (name, url) = text.split_once('=').unwrap_or_default();
        ensure!(
            args.site.iter().any(|site| site.cluster == name),
            "--database must be NAME=URL, with the NAME of a --site"
        );
        let database =
            Database::parse(url).with_context(|| format!("invalid database of {name}"))?;
        ensure!(
            databases.insert(name, database).is_none(),
            "{name} has two --database options"
        );
    }
    let sites = args
        .site
        .iter()
        .zip(1..)
        .map(|(site, initial_failover_version)| Site {
            name: site.cluster.clone(),
            address: site.host.clone(),
            ports: Default::default(),
            peer_address: None,
            other_names: Vec::new(),
            database: databases.remove(site.cluster.as_str()).unwrap_or_default(),
            shards: args.shards,
            initial_failover_version,
            hosts: Vec::new(),
        });
    let protection = if args.witness.is_some() {
        Protection::Automatic
    } else {
        Protection::Asynchronous
    };
    let description = Description {
        clients: Vec::new(),
        issuers: Vec::new(),
        neighbours: Vec::new(),
        witness_port: None,
        gateway_ports: Default::default(),
        failover_version_increment: FAILOVER_VERSION_INCREMENT,
        witness: args.witness.clone(),
        etcd: Vec::new(),
        gateway: args.gateway.clone(),
        balancer: args.balancer.clone(),
        helm: args.helm,
        kubernetes: args.kubernetes.section()?,
        namespaces: vec![Namespace::new(&args.namespace, protection)],
        sites: sites.collect(),
        backups: args.backup_storage.clone().map(|storage| Backups {
            storage,
            region: args.backup_region.clone(),
            key_file: args.backup_key_file.clone(),
            endpoint: args.kubernetes.backup_endpoint.clone(),
            claim: args.kubernetes.backup_claim.clone(),
            credentials_secret: args.kubernetes.backup_credentials_secret.clone(),
            key_secret: args.kubernetes.backup_key_secret.clone(),
        }),
        temporal: None,
    };
    description.check()?;
    Ok(description)
}

/// Creates the directory with all its files, and removes it again after a failure.
fn create(
    dir: &Path,
    description: &Description,
    company: &CompanyCas,
) -> anyhow::Result<PairFiles> {
    match fs::DirBuilder::new().mode(0o700).create(dir) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => bail!(
            "{} already exists, and nothing was changed; name a new directory with --dir",
            dir.display()
        ),
        created => created.with_context(|| format!("cannot create {}", dir.display()))?,
    }
    // The first error is the one to report. A leftover directory is reported by the next attempt.
    fill(dir, description, company).inspect_err(|_| drop(fs::remove_dir_all(dir)))
}

fn fill(dir: &Path, description: &Description, company: &CompanyCas) -> anyhow::Result<PairFiles> {
    let mut directory = Directory::open(dir)?;
    let authorities = Authorities::create(dir, Operator::default(), company)?;
    let mut written = vec![directory.describe(description)?];
    written.extend(directory.update(files::generate(description, &authorities, &[])?)?);
    Ok(PairFiles {
        directory: dir.display().to_string(),
        files: written.into_iter().map(|file| file.path).collect(),
        next_steps: next_steps(&directory, description)?,
    })
}

fn next_steps(directory: &Directory, description: &Description) -> anyhow::Result<Vec<String>> {
    let path = |name: &str| directory.shown(name);
    let steps = Steps::new(description, directory)?;
    if description.kubernetes.is_some() {
        let mut lines = kubernetes_steps(directory, description, &steps);
        let notes = closing_steps(directory, description).into_iter();
        lines.extend(notes.map(|text| format!("# {text}")));
        return Ok(lines);
    }
    let mut texts = Vec::from_iter(description.sites.iter().map(|site| steps.install(site)));
    texts.extend(
        description
            .witness
            .iter()
            .map(|host| steps.start(WITNESS, host)),
    );
    texts.extend(
        description
            .balancer
            .iter()
            .map(|host| format!("run HAProxy on {host} with {}", path(BALANCER))),
    );
    if let Some(host) = &description.gateway {
        let start = if description.helm {
            format!("point {host} at the gateway service of each release")
        } else {
            steps.start(GATEWAY, host)
        };
        let port = description.gateway_ports.grpc;
        texts.push(format!("{start}; clients connect to {host}:{port}"));
    }
    texts.push(format!("give {} to clients and workers", path("client")));
    if description.temporal.is_some() {
        texts.push(steps.for_temporal());
        texts.extend(
            steps
                .migration(&Observed::default())
                .into_iter()
                .map(|step| step.text),
        );
        texts.push(format!(
            "when you no longer need to move back, set keep_replica = false in {}",
            path(description::FILE)
        ));
    }
    texts.push(format!(
        "connect the clusters, and protect the namespace: {}",
        directory.command("apply")
    ));
    texts.extend(closing_steps(directory, description));
    Ok(texts)
}

/// Returns only commands and comments, so that the operator can paste all of them.
fn kubernetes_steps(
    directory: &Directory,
    description: &Description,
    steps: &Steps<'_>,
) -> Vec<String> {
    let commands = |name| HelmCommands::of(name, description, directory);
    let mut lines = Vec::new();
    if let Some(host) = &description.witness {
        if let Some(witness) = commands(WITNESS) {
            lines.push(format!("# {host} must lead to the service of the witness"));
            lines.extend(witness.install());
        } else {
            lines.push(format!("# {}", steps.start(WITNESS, host)));
        }
    }
    for site in &description.sites {
        let (name, host) = (&site.name, &site.address);
        lines.push(format!(
            "# {host} must lead to the frontend service of {name}"
        ));
        lines.extend(commands(name).iter().flat_map(HelmCommands::install));
    }
    if description.site(GATEWAY).is_none() {
        lines.extend(commands(GATEWAY).iter().flat_map(HelmCommands::install));
    }
    lines.push(directory.command("apply"));
    if let Some(host) = &description.gateway {
        let port = description.gateway_ports.grpc;
        lines.push(format!(
            "# workers in Kubernetes connect to port {port} of the nearest of {}",
            description.gateway_services().join(", ")
        ));
        lines.push(format!(
            "# for other clients, point {host} at the gateway service of each site"
        ));
    }
    lines.push(format!(
        "# give workers their certificate, in their own context and namespace: \
         kubectl create secret generic meridian-client --from-file {}",
        directory.shown("client")
    ));
    lines.extend(shared_contexts(description));
    lines
}

/// One Kubernetes cluster is enough for a trial, so this is no error.
fn shared_contexts(description: &Description) -> Vec<String> {
    let mut by_context = BTreeMap::<_, Vec<_>>::new();
    let sites = description.sites.iter().map(|site| site.name.as_str());
    for name in sites.chain([WITNESS]) {
        if let Some(release) = description.release(name) {
            by_context.entry(&release.context).or_default().push(name);
        }
    }
    let shared = by_context.into_values().filter(|names| 1 < names.len());
    let warnings = shared.map(|names| {
        format!(
            "# warning: {} have the same context, so the pair does not survive the loss of that Kubernetes cluster",
            names.join(" and ")
        )
    });
    warnings.collect()
}

/// Returns the steps that follow `pair apply`.
fn closing_steps(directory: &Directory, description: &Description) -> Vec<String> {
    let path = |name: &str| directory.shown(name);
    let mut texts = Vec::new();
    if let Some(backups) = &description.backups {
        let (root, name) = (
            backups.storage.trim_end_matches('/'),
            description.first_namespace(),
        );
        texts.push(format!(
            "with a profile from {}, start the backup: meridian namespace backup enable --namespace {name} --to {root}/{name}",
            path(files::PROFILES)
        ));
    }
    texts.push(format!(
        "for the console at https://{}:{}/console, trust {} in your browser, and import the \
         result of: openssl pkcs12 -export -in {} -inkey {} -out operator.p12",
        description.master().address,
        description.master().ports.http,
        path("operator/ca.pem"),
        path("operator/operator.pem"),
        path("operator/operator.key")
    ));
    texts.push(format!(
        "keep all of {} secret, backed up and off the servers; its certificates expire in a year",
        path("")
    ));
    texts
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    const SITES: &str = "--site west=w.example --site east=e.example";

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: InitArgs,
    }

    fn described(line: &str) -> anyhow::Result<Description> {
        let words = std::iter::once("init").chain(line.split(' '));
        describe(&Line::try_parse_from(words)?.args)
    }

    #[test]
    fn a_database_url_gets_its_default_port_and_keeps_its_options() {
        let line = format!("{SITES} --database east=mysql://app@db/orders?tls=true");
        let sites = described(&line).expect("a description").sites;
        let urls = Vec::from_iter(sites.iter().map(|site| site.database.to_string()));
        assert_eq!(
            urls,
            ["sqlite:meridian.db", "mysql://app@db:3306/orders?tls=true"]
        );
    }

    #[test]
    fn invalid_pairs_are_rejected_without_showing_a_password() {
        for (line, expected) in [
            ("--site west=a", "twice"),
            ("--site west=a --site west=b", "different names"),
            ("--site west=a --site east=A", "different names"),
            ("--site west=a --site operator=b", "invalid cluster name"),
            ("--site west=a --site ../east=b", "invalid cluster name"),
            ("--site west=a --site east=West", "identify it as"),
            ("--site west=a --site east=b:7233", "without a port"),
            ("--site west=a --site east=fd00::1", "IPv6"),
            ("SITES --witness east", "identify it as"),
            ("SITES --witness e.example", "another host"),
            ("SITES --gateway east", "identify it as"),
            (
                "--site west=a --site gateway=b --gateway c",
                "cluster of that name",
            ),
            ("SITES --helm", "SQLite"),
            ("SITES --context west=a --image m", "--helm"),
            ("SITES --helm --context west=a", "--image"),
            ("SITES --helm --image m", "--context"),
            ("SITES --helm --image m --context a", "NAME="),
            (
                "SITES --helm --image m --context west=a --context west=b",
                "two --context",
            ),
            (
                "SITES --helm --image m --context west=a --kube-namespace east=b",
                "has no --context",
            ),
            (
                "SITES --database west=mysql://a@b/c --database east=mysql://d@B:3306/c",
                "needs its own",
            ),
            ("SITES -n temporal-system", "not temporal-system"),
            ("SITES --database postgres://a:secret@b/c", "NAME=URL"),
            ("SITES --database west=postgres://a:secret@b/c", "remove"),
            (
                "SITES --database west=mysql://a@b/c?password=secret",
                "remove",
            ),
            ("SITES --database west=postgres://a@b:x/c", "expected"),
            ("SITES --database west=postgres://a@b/${HOME}", "expected"),
            ("SITES --database west=postgres://a@b/c?x", "KEY=VALUE"),
        ] {
            let error = described(&line.replace("SITES", SITES)).expect_err(line);
            let error = format!("{error:#}");
            assert!(error.contains(expected), "{line}: {error}");
            assert!(!error.contains("secret"), "{line}: {error}");
        }
    }
}
