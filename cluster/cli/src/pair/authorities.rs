//! The CAs of a pair, and their replacement.
//!
//! Clients have their own CA, so that an application team can hold it without becoming an operator
//! or a cluster. The folder `ca` always has the CAs that sign. During a replacement, `ca.next` or
//! `ca.previous` has CAs that are only trusted, so the folders alone determine the phase.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, ensure};
use certs::{Leaf, Peer};
use rustls::pki_types::{CertificateDer, pem::PemObject};

use super::{
    company_ca::{self, CompanyCas},
    description::{Description, Site, host_of},
    disk::{names_in, read, remove, rename},
};
use crate::certificates::{OPERATOR, Operator};

pub(super) const CLUSTERS: &str = "clusters";
pub(super) const CLIENTS: &str = "clients";
pub(super) const CLIENT: &str = "client";
pub(super) const GATEWAY: &str = "gateway";
pub(super) const WITNESS: &str = "witness";

const SIGNING: &str = "ca";
const NEXT: &str = "ca.next";
const PREVIOUS: &str = "ca.previous";
/// Kept for their audit logs.
const RETIRED: &str = "ca.retired";
/// In a CA's name, separates the name of the pair's first CA from a unique suffix.
const SUCCESSOR: &str = " successor";

pub(super) struct Authorities {
    root: PathBuf,
    operator: Operator,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// No replacement is in progress.
    Settled,
    /// Old and new CAs are trusted, and certificates are from the old ones.
    Trusting,
    /// Old and new CAs are trusted, and certificates are from the new ones.
    Switching,
}

/// One certificate of the pair.
pub(super) struct Holder {
    pub ca: String,
    pub name: String,
    leaf: Leaf,
}

/// A certificate and its key, in PEM.
pub(super) struct Credentials {
    pub certificate: String,
    pub key: String,
}

/// The trusted generations of one CA. Certificates and revocation lists are in PEM.
#[derive(Clone)]
pub(super) struct Trust {
    pub certificates: String,
    pub revoked: String,
    /// Matches the subject of every generation. It is escaped for a quoted YAML string.
    pub subject_pattern: String,
}

impl Authorities {
    /// Creates the CAs of a new pair, or copies the company's.
    pub(super) fn create(
        root: &Path,
        operator: Operator,
        company: &CompanyCas,
    ) -> anyhow::Result<Self> {
        let signing = root.join(SIGNING);
        fs::create_dir_all(&signing)
            .with_context(|| format!("cannot create {}", signing.display()))?;
        for ca in [CLUSTERS, CLIENTS] {
            match source_of(ca, company) {
                Some(source) => company_ca::import(source, &signing.join(ca))?,
                None => {
                    certs::issue::create_authority(&signing.join(ca), &format!("Meridian {ca} CA"))?
                }
            }
        }
        check_distinct(&[&signing])?;
        Self::open(root, operator)
    }

    /// For an existing pair, whose missing CA must not be replaced by accident.
    pub(super) fn open(root: &Path, operator: Operator) -> anyhow::Result<Self> {
        // A command died between the two renames of `advance`.
        if !root.join(SIGNING).exists() && root.join(PREVIOUS).exists() && root.join(NEXT).exists()
        {
            rename(&root.join(NEXT), &root.join(SIGNING))?;
        }
        let authorities = Self {
            root: root.to_owned(),
            operator,
        };
        for ca in [CLUSTERS, CLIENTS] {
            ensure!(
                authorities.folder(ca).join("ca.key").exists(),
                "{SIGNING}/{ca}/ca.key is missing; put the folder {SIGNING} back into the pair's directory"
            );
        }
        Ok(authorities)
    }

    /// For [`Self::trust`], which needs no key.
    pub(super) fn without_keys(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            operator: Operator::default(),
        }
    }

    pub(super) fn phase(&self) -> Phase {
        if self.root.join(NEXT).exists() {
            Phase::Trusting
        } else if self.root.join(PREVIOUS).exists() {
            Phase::Switching
        } else {
            Phase::Settled
        }
    }

    /// Begins the next phase. Every holder must have loaded the files of this one. Only the first
    /// phase reads `company`.
    pub(super) fn advance(&self, company: &CompanyCas) -> anyhow::Result<()> {
        let path = |name: &str| self.root.join(name);
        match self.phase() {
            Phase::Settled => self.create_successors(company),
            Phase::Trusting => {
                rename(&path(SIGNING), &path(PREVIOUS))?;
                rename(&path(NEXT), &path(SIGNING))
            }
            Phase::Switching => {
                let retired = path(RETIRED).join(uuid::Uuid::now_v7().to_string());
                rename(&path(PREVIOUS), &retired)
            }
        }
    }

    fn create_successors(&self, company: &CompanyCas) -> anyhow::Result<()> {
        let unfinished = self.root.join(NEXT).with_added_extension("new");
        remove(&unfinished)?;
        fs::create_dir(&unfinished)
            .with_context(|| format!("cannot create {}", unfinished.display()))?;
        for ca in names_in(&self.root.join(SIGNING))? {
            if let Some(source) = source_of(&ca, company) {
                company_ca::import(source, &unfinished.join(&ca))?;
            } else if self.folder(&ca).is_dir() {
                ensure!(
                    !company_ca::is_in(&self.folder(&ca)),
                    "the CA of the {ca} is your company's; name its successor with --{}-ca DIR",
                    ca.trim_end_matches('s')
                );
                let name = format!("{}{SUCCESSOR}", first_name(&self.folder(&ca))?);
                certs::issue::create_authority(&unfinished.join(&ca), &name)?;
            }
        }
        check_distinct(&[&self.root.join(SIGNING), &unfinished])?;
        rename(&unfinished, &self.root.join(NEXT))
    }

    /// Returns the holder's certificate. It is replaced if it lacks a name, or expires soon.
    pub(super) fn credentials(&self, holder: &Holder) -> anyhow::Result<Credentials> {
        let issued = self
            .operator
            .issue(&self.folder(&holder.ca), &holder.name, &holder.leaf)?;
        let mut certificate = read(&issued.certificate)?;
        // With the chain, a client that trusts the company's root needs no file of the pair.
        if company_ca::is_in(&self.folder(&holder.ca)) {
            certificate += &read(&issued.ca)?;
        }
        Ok(Credentials {
            certificate,
            key: read(&issued.key)?,
        })
    }

    /// Replaces the holder's certificate and key, and signs its CA's revocation list again.
    pub(super) fn renew(&self, holder: &Holder) -> anyhow::Result<()> {
        let folder = self.folder(&holder.ca);
        self.operator
            .issue(&folder, &holder.name, &holder.leaf.clone().renewed())?;
        certs::revoke::ensure_list(&folder)?;
        Ok(())
    }

    /// Revokes all of the holder's certificates. It gets a new one when it next needs one.
    pub(super) fn revoke(&self, holder: &Holder) -> anyhow::Result<()> {
        for folder in self.generations(&holder.ca) {
            let certificate = folder.join(format!("{}.pem", holder.name));
            if certificate.exists() {
                self.operator.revoke(&folder, &holder.name)?;
                remove(&certificate.with_extension("key"))?;
                remove(&certificate)?;
            }
        }
        Ok(())
    }

    pub(super) fn trust(&self, ca: &str) -> anyhow::Result<Trust> {
        let mut trust = Trust {
            certificates: String::new(),
            revoked: String::new(),
            subject_pattern: self.subject_pattern(ca)?,
        };
        for folder in self.generations(ca) {
            let list = folder.join("ca.crl");
            // Signing a list again would change every site's files in every run.
            if !list.exists() {
                certs::revoke::ensure_list(&folder)?;
            }
            trust.certificates += &read(&folder.join("ca.pem"))?;
            trust.revoked += &read(&list)?;
        }
        Ok(trust)
    }

    /// Lists the certificates from `meridian certs issue`, as CA/NAME.
    pub(super) fn issued_by_hand(&self, holders: &[Holder]) -> anyhow::Result<Vec<String>> {
        let mut found = Vec::new();
        for ca in [CLUSTERS, CLIENTS] {
            let Some(oldest) = self.generations(ca).pop() else {
                continue;
            };
            for file in names_in(&oldest)? {
                if let Some(name) = file.strip_suffix(".pem")
                    && name != "ca"
                    && !holders
                        .iter()
                        .any(|holder| holder.ca == ca && holder.name == name)
                {
                    found.push(format!("{ca}/{name}"));
                }
            }
        }
        Ok(found)
    }

    pub(super) fn folder(&self, ca: &str) -> PathBuf {
        self.root.join(SIGNING).join(ca)
    }

    /// Newest first, which keeps generated lines apart from a CA that an operator has appended.
    fn generations(&self, ca: &str) -> Vec<PathBuf> {
        let folders =
            [NEXT, SIGNING, PREVIOUS].map(|generation| self.root.join(generation).join(ca));
        folders
            .into_iter()
            .filter(|folder| folder.exists())
            .collect()
    }

    /// The pair's own CAs share one pattern, so that their replacement needs no restart.
    fn subject_pattern(&self, ca: &str) -> anyhow::Result<String> {
        let mut patterns = BTreeSet::new();
        for folder in self.generations(ca) {
            patterns.insert(if company_ca::is_in(&folder) {
                literal_pattern(&holder_of(&folder.join("ca.pem"))?.subject)
            } else {
                // The name has only letters, digits and spaces, so it is a pattern of itself.
                format!("CN={}({SUCCESSOR} .*)?", first_name(&folder)?)
            });
        }
        let patterns = Vec::from_iter(patterns);
        Ok(match patterns.as_slice() {
            [only] => only.clone(),
            // Without the anchor, a subject that begins like another would match only that one.
            _ => format!("({})$", patterns.join("|")),
        })
    }
}

impl Trust {
    /// Also trusts another CA. Two pairs can have the same one from their company.
    pub(super) fn add(&mut self, other: &Self) {
        if !self.certificates.contains(&other.certificates) {
            self.certificates += &other.certificates;
            self.subject_pattern = format!("({}|{})$", self.subject_pattern, other.subject_pattern);
        }
        if !self.revoked.contains(&other.revoked) {
            self.revoked += &other.revoked;
        }
    }
}

impl Holder {
    /// Lists every certificate that the pair needs.
    pub(super) fn all(description: &Description) -> Vec<Self> {
        let mut all = vec![Self::operator()];
        all.extend(
            description
                .all_clients()
                .iter()
                .map(|it| Self::client(&it.name)),
        );
        all.extend(
            description
                .sites
                .iter()
                .map(|site| Self::site(description, site)),
        );
        if description.helm {
            all.extend(description.sites.iter().map(Self::internode));
        }
        all.extend(Self::witness(description));
        all.extend(Self::gateway(description));
        all.extend(Self::temporal(description));
        all
    }

    pub(super) fn operator() -> Self {
        Self::server(CLUSTERS, OPERATOR, &[])
    }

    pub(super) fn client(name: &str) -> Self {
        Self {
            ca: CLIENTS.to_owned(),
            name: name.to_owned(),
            leaf: Leaf::client(name),
        }
    }

    pub(super) fn site(description: &Description, site: &Site) -> Self {
        Self::server(CLUSTERS, &site.name, &description.certificate_hosts(site))
    }

    pub(super) fn internode(site: &Site) -> Self {
        Self::server(&format!("internode-{}", site.name), "internode", &[])
    }

    pub(super) fn witness(description: &Description) -> Option<Self> {
        let members = description.witness_members();
        let hosts = Vec::from_iter(members.iter().map(|member| host_of(member).to_owned()));
        (!hosts.is_empty()).then(|| Self::server(CLUSTERS, WITNESS, &hosts))
    }

    /// Clients verify it with the same CA as the sites.
    pub(super) fn gateway(description: &Description) -> Option<Self> {
        let mut hosts = description.gateway_services();
        let name = description.gateway.clone()?;
        if !hosts.contains(&name) {
            hosts.insert(0, name);
        }
        Some(Self::server(CLUSTERS, GATEWAY, &hosts))
    }

    pub(super) fn temporal(description: &Description) -> Option<Self> {
        Some(Self::server(
            CLUSTERS,
            &description.temporal.as_ref()?.name,
            &[],
        ))
    }

    fn server(ca: &str, name: &str, hosts: &[String]) -> Self {
        Self {
            ca: ca.to_owned(),
            name: name.to_owned(),
            leaf: Leaf::new(name).hosts(hosts),
        }
    }
}

fn source_of<'a>(ca: &str, company: &'a CompanyCas) -> Option<&'a Path> {
    match ca {
        CLUSTERS => company.cluster_ca.as_deref(),
        CLIENTS => company.client_ca.as_deref(),
        _ => None,
    }
}

/// Rules and revocation lists identify a CA by its subject.
fn check_distinct(generations: &[&Path]) -> anyhow::Result<()> {
    let mut subjects = BTreeSet::new();
    for generation in generations {
        for ca in [CLUSTERS, CLIENTS] {
            let subject = holder_of(&generation.join(ca).join("ca.pem"))?.subject;
            ensure!(
                subjects.insert(subject.clone()),
                "two CAs have the subject {subject:?}; the clusters' CA, the clients' CA and their \
                 successors each need their own"
            );
        }
    }
    Ok(())
}

/// Returns the common name of the first generation of one of the pair's own CAs.
fn first_name(folder: &Path) -> anyhow::Result<String> {
    let name = holder_of(&folder.join("ca.pem"))?.common_name;
    Ok(lineage(&name.unwrap_or_default()).to_owned())
}

/// Returns a pattern for exactly this text, of characters that neither YAML nor a template reads.
fn literal_pattern(text: &str) -> String {
    let escape = |c: char| {
        if c.is_ascii_alphanumeric() || " =,-_".contains(c) {
            c.to_string()
        } else {
            format!("\\\\U{:08X}", u32::from(c))
        }
    };
    text.chars().map(escape).collect()
}

pub(super) fn exist_in(root: &Path) -> bool {
    root.join(SIGNING).exists() || root.join(PREVIOUS).exists()
}

/// Returns the part of a CA's name or subject that all its generations share.
pub(super) fn lineage(name: &str) -> &str {
    name.split_once(SUCCESSOR).map_or(name, |(first, _)| first)
}

/// Reads the first certificate of a file.
pub(super) fn holder_of(file: &Path) -> anyhow::Result<Peer> {
    let certificate = CertificateDer::from_pem_slice(read(file)?.as_bytes());
    Ok(Peer::of(&certificate.with_context(|| {
        format!("{} is not a certificate", file.display())
    })?)?)
}
