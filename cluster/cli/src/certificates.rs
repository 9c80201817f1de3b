//! `meridian certs ...`: certificates for development and drills. These commands call no server, so the folder of the CA
//! has an audit log of its own, in the same form.

use std::{
    io::Write,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::Context;
use certs::Leaf;
use clap::{Args, Subcommand};
use cluster_audit_entry::{Chain, Entry};
use cluster_runtime::terminal::shell_option;

use crate::{audit, inside};

/// The holder of the certificate that belongs to no cluster.
const OPERATOR: &str = "operator";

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
        #[arg(long, value_delimiter = ',', required = true)]
        clusters: Vec<String>,
        /// Replace the certificates (but not the CA) even if they are still valid.
        #[arg(long)]
        renew: bool,
        /// Who does it, and why.
        #[command(flatten)]
        by: Operator,
    },
    /// Revoke a cluster's certificate, for example after its key was exposed.
    ///
    /// Servers that have the revocation list in `crlFiles` reject the certificate on new
    /// connections.
    Revoke {
        /// Directory for the CA and the certificates.
        #[arg(long, default_value = "certs")]
        dir: PathBuf,
        /// Cluster whose certificate to revoke.
        #[arg(long)]
        cluster: String,
        /// Who does it, and why.
        #[command(flatten)]
        by: Operator,
    },
}

/// For the audit log in the folder.
#[derive(Clone, Debug, Args)]
pub struct Operator {
    /// Reason to record in audit.jsonl in the certificate directory.
    #[arg(long, default_value = "")]
    reason: String,
    /// Identity to record in audit.jsonl. Defaults to USER@HOST.
    #[arg(long)]
    identity: Option<String>,
}

pub(crate) fn run(command: CertsCommand) -> anyhow::Result<ExitCode> {
    match command {
        CertsCommand::Issue {
            dir,
            clusters,
            renew,
            by,
        } => {
            for holder in clusters.iter().map(String::as_str).chain([OPERATOR]) {
                let leaf = Leaf::new(holder);
                let leaf = if renew { leaf.renewed() } else { leaf };
                let issued = certs::issue::issue(&dir, &leaf)
                    .with_context(|| format!("cannot issue a certificate for {holder}"))?;
                let what = if issued.is_new { "issued" } else { "kept" };
                say!(
                    "{what}  {}  {}  (CA {})",
                    issued.certificate.display(),
                    issued.key.display(),
                    issued.ca.display()
                );
                if issued.is_new {
                    by.did(&dir, "IssueCertificate", holder)?;
                }
            }
        }
        CertsCommand::Revoke { dir, cluster, by } => {
            let list = certs::revoke::revoke(&dir, &cluster);
            let list =
                list.with_context(|| format!("cannot revoke the certificate of {cluster}"))?;
            say!("revoked  {cluster}  (list {})", list.display());
            let clusters = shell_option("--clusters", &cluster);
            say!("to issue a replacement: meridian certs issue --renew {clusters}");
            by.did(&dir, "RevokeCertificate", &cluster)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

impl Operator {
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
