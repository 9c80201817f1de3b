//! The CAs of a pair, and their replacement.
//!
//! Clients have their own CA, so that an application team can hold it without becoming an operator
//! or a cluster. The folder `ca` always has the CAs that sign. During a replacement, `ca.next` or
//! `ca.previous` has CAs that are only trusted, so the folders alone determine the phase.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, ensure};
use certs::{Leaf, Peer};
use rustls::pki_types::{CertificateDer, pem::PemObject};

use super::{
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
pub(super) struct Trust {
    pub certificates: String,
    pub revoked: String,
    /// Matches the subject of every generation, so that a replacement needs no restart.
    pub subject_pattern: String,
}

impl Authorities {
    /// For a new pair. The first certificate of each CA creates it.
    pub(super) fn new(root: &Path, operator: Operator) -> Self {
        Self {
            root: root.to_owned(),
            operator,
        }
    }

    /// For an existing pair, whose missing CA must not be replaced by accident.
    pub(super) fn open(root: &Path, operator: Operator) -> anyhow::Result<Self> {
        // A command died between the two renames of `advance`.
        if !root.join(SIGNING).exists() && root.join(PREVIOUS).exists() && root.join(NEXT).exists()
        {
            rename(&root.join(NEXT), &root.join(SIGNING))?;
        }
        let authorities = Self::new(root, operator);
        for ca in [CLUSTERS, CLIENTS] {
            ensure!(
                authorities.folder(ca).join("ca.key").exists(),
                "{SIGNING}/{ca}/ca.key is missing; put the folder {SIGNING} back into the pair's directory"
            );
        }
        Ok(authorities)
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

    /// Begins the next phase. Every holder must have loaded the files of this one.
    pub(super) fn advance(&self) -> anyhow::Result<()> {
        let path = |name: &str| self.root.join(name);
        match self.phase() {
            Phase::Settled => self.create_successors(),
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

    fn create_successors(&self) -> anyhow::Result<()> {
        let unfinished = self.root.join(NEXT).with_added_extension("new");
        remove(&unfinished)?;
        fs::create_dir(&unfinished)
            .with_context(|| format!("cannot create {}", unfinished.display()))?;
        for ca in names_in(&self.root.join(SIGNING))? {
            if self.folder(&ca).is_dir() {
                let name = format!("{}{SUCCESSOR}", self.first_name(&ca)?);
                certs::issue::create_authority(&unfinished.join(&ca), &name)?;
            }
        }
        rename(&unfinished, &self.root.join(NEXT))
    }

    /// Returns the holder's certificate. It is replaced if it lacks a name, or expires soon.
    pub(super) fn credentials(&self, holder: &Holder) -> anyhow::Result<Credentials> {
        let issued = self
            .operator
            .issue(&self.folder(&holder.ca), &holder.name, &holder.leaf)?;
        Ok(Credentials {
            certificate: read(&issued.certificate)?,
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
            // The name has only letters, digits and spaces, so it is a pattern of itself.
            subject_pattern: format!("CN={}({SUCCESSOR} .*)?", self.first_name(ca)?),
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

    /// Returns the common name of the CA's first generation.
    fn first_name(&self, ca: &str) -> anyhow::Result<String> {
        let name = holder_of(&self.folder(ca).join("ca.pem"))?
            .common_name
            .unwrap_or_default();
        Ok(lineage(&name).to_owned())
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
        Some(Self::server(
            CLUSTERS,
            GATEWAY,
            &[description.gateway.clone()?],
        ))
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
