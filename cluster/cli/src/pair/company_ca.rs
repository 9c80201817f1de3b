//! Takes over the issuing CAs that a company has created for a pair.

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use rustls::pki_types::{CertificateDer, pem::PemObject};

use super::disk;

/// Its presence in a CA's folder says that the CA is a company's.
const MARK: &str = "company";
const PROBE: &str = "probe";

/// The options that name a company's CAs.
#[derive(Clone, Debug, Default, Args)]
pub struct CompanyCas {
    /// Folder with ca.pem and ca.key (PKCS #8) of your CA for the sites, the witness, the gateways
    /// and the operators. Use an intermediate CA that issues nothing else. By default, the command
    /// creates a CA.
    #[arg(long, value_name = "DIR")]
    pub cluster_ca: Option<PathBuf>,
    /// The same for the certificates of clients. It must be another CA.
    #[arg(long, value_name = "DIR")]
    pub client_ca: Option<PathBuf>,
}

pub(super) fn is_in(folder: &Path) -> bool {
    folder.join(MARK).exists()
}

/// Copies the CA into a new folder, and checks that it can issue what a pair needs.
pub(super) fn import(source: &Path, folder: &Path) -> anyhow::Result<()> {
    let pem = disk::read(&source.join("ca.pem"))?;
    // The servers would trust the root too, and with it every certificate of the company.
    ensure!(
        CertificateDer::pem_slice_iter(pem.as_bytes()).count() == 1,
        "{} must have exactly one certificate, without the CAs above it",
        source.join("ca.pem").display()
    );
    disk::write(&folder.join("ca.key"), &disk::read(&source.join("ca.key"))?)?;
    disk::write(&folder.join("ca.pem"), &format!("{}\n", pem.trim_end()))?;
    disk::write(&folder.join(MARK), "")?;
    check(folder).with_context(|| format!("cannot use the CA in {}", source.display()))
}

fn check(folder: &Path) -> anyhow::Result<()> {
    let leaf = certs::Leaf::new(PROBE);
    let issued = certs::issue::issue(folder, &leaf)?;
    // A certificate is kept only if it verifies, and remains valid for a month.
    ensure!(
        certs::issue::can_sign(&issued.ca)? && !certs::issue::issue(folder, &leaf)?.is_new,
        "it must be a CA that may sign certificates and revocation lists, is valid for another \
         month, has no name constraints, and repeats no attribute of its subject, such as DC or OU"
    );
    disk::remove(&issued.certificate)?;
    disk::remove(&issued.key)
}
