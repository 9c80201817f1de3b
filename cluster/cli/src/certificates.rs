//! `meridian certs ...`: certificates for development and drills. These commands call no server, so the folder of the CA
//! has an audit log of its own, in the same form.

use std::{
    io::Write,
    path::{Path, PathBuf},
    process::ExitCode,
    str::FromStr,
};

use anyhow::{Context, bail, ensure};
use certs::{Issued, Leaf, Peer};
use clap::{Args, Subcommand};
use cluster_audit_entry::{Chain, Entry};
use cluster_runtime::terminal::shell_option;
use rustls::pki_types::{CertificateDer, ServerName, pem::PemObject};
use serde::Serialize;

use crate::{Format, audit, inside};

/// The holder of the certificate that belongs to no cluster.
pub(crate) const OPERATOR: &str = "operator";

/// The audit log in the folder.
const LOG: &str = "audit.jsonl";

/// Commands on certificates.
#[derive(Clone, Debug, Subcommand)]
pub enum CertsCommand {
    /// Create a development CA, a certificate for each cluster, and one for operators and clients.
    /// Existing valid certificates are kept.
    Issue {
        /// Directory for the CA and the certificates.
        #[arg(long, default_value = "certs")]
        dir: PathBuf,
        /// Comma-separated cluster names.
        #[arg(long, value_delimiter = ',', required_unless_present = "clients")]
        clusters: Vec<String>,
        /// Comma-separated names of clients. Their certificates cannot serve or pass for a cluster.
        /// Without --clusters, no operator's certificate is issued.
        #[arg(long, value_delimiter = ',')]
        clients: Vec<String>,
        /// A DNS name or IP address for a cluster's certificate, besides the cluster's name and
        /// loopback. Can be repeated. Without it, a replaced certificate keeps its hosts.
        #[arg(long, value_name = "CLUSTER=HOST")]
        host: Vec<ClusterHost>,
        /// Replace the certificates (but not the CA) even if they are still valid.
        #[arg(long)]
        renew: bool,
        /// Who does it, and why.
        #[command(flatten)]
        by: Operator,
        /// Output format.
        #[arg(long, short, value_enum, default_value_t = Format::Text)]
        output: Format,
    },
    /// Revoke a cluster's or client's certificate, for example after its key was exposed.
    ///
    /// This includes the holder's earlier certificates, unless a release before 0.6.0 replaced them.
    ///
    /// Servers that have the revocation list in `crlFiles`, and a witness that has it in
    /// --tls-crl, reject the certificate on new connections.
    Revoke {
        /// Directory for the CA and the certificates.
        #[arg(long, default_value = "certs")]
        dir: PathBuf,
        /// Cluster or client whose certificate to revoke.
        #[arg(long)]
        cluster: String,
        /// Who does it, and why.
        #[command(flatten)]
        by: Operator,
        /// Output format.
        #[arg(long, short, value_enum, default_value_t = Format::Text)]
        output: Format,
    },
}

/// A cluster and one of its hosts.
#[derive(Clone, Debug)]
pub struct ClusterHost {
    pub(crate) cluster: String,
    pub(crate) host: String,
}

/// For the audit log in the folder.
#[derive(Clone, Debug, Default, Args)]
pub struct Operator {
    /// Reason to record in the audit log, which for a CA is audit.jsonl in its directory.
    #[arg(long, default_value = "")]
    pub(crate) reason: String,
    /// Identity to record in the audit log. Defaults to USER@HOST.
    #[arg(long)]
    pub(crate) identity: Option<String>,
}

#[derive(Serialize)]
struct IssuedFiles {
    holder: String,
    is_new: bool,
    certificate: String,
    key: String,
    ca: String,
}

#[derive(Serialize)]
struct Revocation {
    holder: String,
    revocation_list: String,
}

pub(crate) fn run(command: CertsCommand) -> anyhow::Result<ExitCode> {
    match command {
        CertsCommand::Issue {
            dir,
            clusters,
            clients,
            host,
            renew,
            by,
            output,
        } => {
            for ClusterHost { cluster, .. } in &host {
                ensure!(
                    clusters.contains(cluster),
                    "--host names the cluster {cluster}, which is not in --clusters"
                );
            }
            if let Some(both) = clients.iter().find(|client| clusters.contains(client)) {
                bail!("{both} is in both --clusters and --clients");
            }
            let operator = (!clusters.is_empty()).then_some(OPERATOR);
            let servers = clusters.iter().map(String::as_str).chain(operator);
            let servers = servers.map(|holder| (holder, cluster_leaf(&dir, holder, &host)));
            let clients = clients
                .iter()
                .map(|holder| (holder.as_str(), Leaf::client(holder)));
            let mut all = Vec::new();
            for (holder, leaf) in servers.chain(clients) {
                let leaf = if renew { leaf.renewed() } else { leaf };
                let files = IssuedFiles::new(holder, &by.issue(&dir, holder, &leaf)?);
                // Printed now, so that a later failure does not hide a replaced certificate.
                if output == Format::Text {
                    say!("{}", files.line());
                }
                all.push(files);
            }
            if output == Format::Json {
                output.print(&all, |_| Vec::new())?;
            }
        }
        CertsCommand::Revoke {
            dir,
            cluster,
            by,
            output,
        } => {
            let list = by.revoke(&dir, &cluster)?;
            let revocation = Revocation {
                holder: cluster.clone(),
                revocation_list: list.display().to_string(),
            };
            output.print(&revocation, |revocation| revocation.lines(&dir))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// A cluster's certificate, for the given hosts or else for those that it has.
fn cluster_leaf(dir: &Path, holder: &str, given: &[ClusterHost]) -> Leaf {
    let given = given.iter().filter(|given| given.cluster == holder);
    let mut hosts = Vec::from_iter(given.map(|given| given.host.clone()));
    if hosts.is_empty() {
        hosts = current_hosts(dir, holder).unwrap_or_default();
    }
    Leaf::new(holder).hosts(hosts)
}

/// Returns the hosts of the holder's certificate, if it has a readable one.
fn current_hosts(dir: &Path, holder: &str) -> Option<Vec<String>> {
    let pem = std::fs::read(dir.join(format!("{holder}.pem"))).ok()?;
    let peer = Peer::of(&CertificateDer::from_pem_slice(&pem).ok()?).ok()?;
    let addresses = peer.addresses.iter().map(ToString::to_string);
    Some(addresses.chain(peer.dns_names).collect())
}

/// Parses a DNS name or an IP address.
pub(crate) fn host_name(text: &str) -> Result<String, &'static str> {
    match ServerName::try_from(text) {
        Ok(_) => Ok(text.trim_end_matches('.').to_ascii_lowercase()),
        Err(_) => Err("the host must be a DNS name or an IP address, without a port"),
    }
}

impl IssuedFiles {
    fn new(holder: &str, issued: &Issued) -> Self {
        Self {
            holder: holder.to_owned(),
            is_new: issued.is_new,
            certificate: issued.certificate.display().to_string(),
            key: issued.key.display().to_string(),
            ca: issued.ca.display().to_string(),
        }
    }

    fn line(&self) -> String {
        let what = if self.is_new { "issued" } else { "kept" };
        format!(
            "{what}  {}  {}  (CA {})",
            self.certificate, self.key, self.ca
        )
    }
}

impl Revocation {
    fn lines(&self, dir: &Path) -> Vec<String> {
        let is_client = current_hosts(dir, &self.holder).is_some_and(|hosts| hosts.is_empty());
        let flag = if is_client { "--clients" } else { "--clusters" };
        let holder = shell_option(flag, &self.holder);
        let folder = shell_option("--dir", &dir.display().to_string());
        vec![
format!("revoked  {}  (list {})", self.holder, self.revocation_list),
"it takes effect when you copy the list over the one that each server and witness names".to_owned(),
format!("to issue a replacement: meridian certs issue --renew {holder} {folder}"),
]
    }
}

impl FromStr for ClusterHost {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts = text.split_once('=');
        let (cluster, host) = parts.ok_or("expected a cluster and its host, as west=10.0.1.10")?;
        Ok(Self {
            cluster: cluster.to_owned(),
            host: host_name(host)?,
        })
    }
}

impl Operator {
    /// Issues a certificate unless a valid one exists, and records a new one in the audit log.
    pub(crate) fn issue(&self, dir: &Path, holder: &str, leaf: &Leaf) -> anyhow::Result<Issued> {
        let issued = certs::issue::issue(dir, leaf)
            .with_context(|| format!("cannot issue a certificate for {holder}"))?;
        if issued.is_new {
            self.did(dir, "IssueCertificate", holder)?;
        }
        Ok(issued)
    }

    /// Revokes the holder's certificates, records that in the audit log, and returns the list's file.
    pub(crate) fn revoke(&self, dir: &Path, holder: &str) -> anyhow::Result<PathBuf> {
        let list = certs::revoke::revoke(dir, holder)
            .with_context(|| format!("cannot revoke the certificate of {holder}"))?;
        self.did(dir, "RevokeCertificate", holder)?;
        Ok(list)
    }

    fn did(&self, dir: &Path, what: &str, holder: &str) -> anyhow::Result<()> {
        let entry = Entry {
            at: format!("{:.3}", jiff::Timestamp::try_from(inside::now())?),
            who: self.identity.clone().unwrap_or_else(inside::user),
            what: what.to_owned(),
            target: holder.to_owned(),
            why: self.reason.clone(),
            result: "done".to_owned(),
            ..Default::default()
        };
        let path = dir.join(LOG);
        append(&path, entry)
            .with_context(|| format!("cannot append to the audit log {}", path.display()))
    }
}

fn append(path: &Path, entry: Entry) -> anyhow::Result<()> {
    let mut file = std::fs::File::options()
        .create(true)
        .read(true)
        .append(true)
        .open(path)?;
    file.lock()?;
    let mut chain = Chain::default();
    let text = std::io::read_to_string(&file)?;
    for line in text.lines().filter_map(audit::entry_text) {
        chain.add(line)?;
    }
    let newest = chain.end()?;
    let entry = Entry {
        id: newest.id + 1,
        previous: newest.hash,
        ..entry
    };
    // An editor may have removed the last line break.
    let is_open = !text.is_empty() && !text.ends_with('\n');
    let separator = if is_open { "\n" } else { "" };
    Ok(file.write_all(format!("{separator}{}\n", entry.line()).as_bytes())?)
}
