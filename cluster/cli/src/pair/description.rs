//! `pair.toml`, from which every other file of a pair is generated.
//!
//! The texts of a checked description contain no character that YAML, TOML, a shell or a certificate
//! pattern would interpret, so templates can insert them between quotes. Paths,
//! issuers and contexts are the exception.

use std::{collections::BTreeSet, net::Ipv4Addr, num::NonZeroU16, path::PathBuf, time::Duration};

use anyhow::anyhow;
use cluster_cli_connection::TlsFiles;
use serde::{Deserialize, Deserializer, de::Error};

use crate::automatic::WithoutStandby;

mod backups;
mod check;
mod clients;
mod database;
pub(super) mod edit;
mod issuers;
mod kubernetes;
mod neighbours;
mod ports;
mod text;

pub(super) use backups::Backups;
pub(super) use check::namespace_name;
pub(super) use clients::Client;
pub(super) use database::Database;
pub(super) use issuers::Issuer;
pub(super) use kubernetes::{DEFAULT_CHART, Kubernetes, Release};
pub(super) use neighbours::Neighbour;
pub(super) use ports::{GatewayPorts, SitePorts};

pub(super) const FILE: &str = "pair.toml";
pub(super) const WITNESS_PORT: u16 = 7230;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Description {
    pub failover_version_increment: i64,
    /// The host of `meridian witness`.
    pub witness: Option<String>,
    pub witness_port: Option<NonZeroU16>,
    /// The members of an etcd witness, as HOST:PORT.
    #[serde(default)]
    pub etcd: Vec<String>,
    /// The host under which clients reach the gateways.
    pub gateway: Option<String>,
    #[serde(default)]
    pub gateway_ports: GatewayPorts,
    pub balancer: Option<String>,
    #[serde(default)]
    pub helm: bool,
    /// Without it, a pair for Helm leaves the image and the contexts to the operator.
    pub kubernetes: Option<Kubernetes>,
    /// At least one. The balancer and the profiles use the first.
    #[serde(rename = "namespace")]
    pub namespaces: Vec<Namespace>,
    #[serde(default, rename = "client")]
    pub clients: Vec<Client>,
    #[serde(default, rename = "issuer")]
    pub issuers: Vec<Issuer>,
    /// One or two. The first is the master cluster.
    #[serde(rename = "site")]
    pub sites: Vec<Site>,
    #[serde(default, rename = "neighbour")]
    pub neighbours: Vec<Neighbour>,
    pub backups: Option<Backups>,
    pub temporal: Option<Temporal>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Namespace {
    pub name: String,
    pub protection: Protection,
    /// These two are options of `meridian auto enable`. An unset one keeps its running value.
    #[serde(default, deserialize_with = "whole_seconds")]
    pub min_interval: Option<Duration>,
    pub without_standby: Option<WithoutStandby>,
    /// How long closed runs are kept. Unset, it keeps its running value.
    #[serde(default, deserialize_with = "whole_seconds")]
    pub retention: Option<Duration>,
    /// How far back its backup can restore. Unset, a backup stays as it is.
    #[serde(default, deserialize_with = "whole_seconds")]
    pub backup_retention: Option<Duration>,
}

/// From weakest to strongest, in the words of `meridian status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Protection {
    Asynchronous,
    Synchronous,
    Automatic,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Site {
    pub name: String,
    /// The DNS name or IPv4 address at which others reach its frontends.
    pub address: String,
    #[serde(default)]
    pub ports: SitePorts,
    /// Where the other site calls it, as HOST:PORT, if that is a proxy.
    pub peer_address: Option<String>,
    /// Further hosts for its certificate.
    #[serde(default)]
    pub other_names: Vec<String>,
    pub database: Database,
    pub shards: u16,
    pub initial_failover_version: i64,
    /// Empty for one process, whose internal services listen on loopback.
    #[serde(default)]
    pub hosts: Vec<Host>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Host {
    pub ip: Ipv4Addr,
    #[serde(default = "Service::all")]
    pub services: BTreeSet<Service>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Service {
    Frontend,
    History,
    Matching,
    Worker,
}

/// The Temporal cluster from which the namespaces migrate to the first site.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Temporal {
    pub name: String,
    /// HOST:PORT.
    pub address: String,
    /// Whether it stays a replica after the handover, so that the namespaces can move back.
    pub keep_replica: bool,
    /// Unset if it does not use TLS.
    pub ca_file: Option<PathBuf>,
    pub cert_file: Option<PathBuf>,
    pub key_file: Option<PathBuf>,
    pub server_name: Option<String>,
}

impl Description {
    /// Parses and checks the text of the file.
    pub(super) fn parse(text: &str) -> anyhow::Result<Self> {
        // The error omits the line's text, which may contain a password.
        let description: Self = toml::from_str(text).map_err(|error| {
            let offset = error.span().map_or(0, |span| span.start);
            let line = text
                .bytes()
                .take(offset)
                .filter(|byte| *byte == b'\n')
                .count()
                + 1;
            let hint = cluster_cli_connection::no_break_space_hint(text, &error);
            let message = match error.message() {
                "invalid type: map, expected a sequence" => {
                    "expected a list; write a table's name in double brackets, as in [[namespace]]"
                }
                other => other,
            };
            anyhow!("line {line}: {message}{hint}")
        })?;
        description.check()?;
        Ok(description)
    }

    pub(super) fn master(&self) -> &Site {
        &self.sites[0]
    }

    pub(super) fn first_namespace(&self) -> &str {
        &self.namespaces[0].name
    }

    pub(super) fn site(&self, name: &str) -> Option<&Site> {
        self.sites.iter().find(|site| site.name == name)
    }

    pub(super) fn peer_of(&self, name: &str) -> Option<&Site> {
        self.sites.iter().find(|site| site.name != name)
    }

    /// Returns the Temporal cluster if this site replicates with it.
    pub(super) fn temporal_of(&self, site: &Site) -> Option<&Temporal> {
        if site == self.master() {
            self.temporal.as_ref()
        } else {
            None
        }
    }

    /// Returns the names under which others call a site.
    pub(super) fn certificate_hosts(&self, site: &Site) -> Vec<String> {
        let mut hosts = vec![site.address.clone()];
        hosts.extend(self.balancer.clone());
        hosts.extend(site.peer_address.as_deref().map(host_of).map(str::to_owned));
        hosts.extend(site.other_names.clone());
        hosts
    }

    pub(super) fn port_of_witness(&self) -> u16 {
        self.witness_port.map_or(WITNESS_PORT, NonZeroU16::get)
    }

    /// Returns each member of the witness as HOST:PORT, or nothing if there is no witness.
    pub(super) fn witness_members(&self) -> Vec<String> {
        let own = self
            .witness
            .iter()
            .map(|host| format!("{host}:{}", self.port_of_witness()));
        own.chain(self.etcd.iter().cloned()).collect()
    }
}

impl Namespace {
    pub(super) fn new(name: &str, protection: Protection) -> Self {
        Self {
            name: name.to_owned(),
            protection,
            min_interval: None,
            without_standby: None,
            retention: None,
            backup_retention: None,
        }
    }
}

impl Protection {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Asynchronous => "asynchronous",
            Self::Synchronous => "synchronous",
            Self::Automatic => "automatic",
        }
    }
}

impl Site {
    pub(super) fn frontend(&self) -> String {
        format!("{}:{}", self.address, self.ports.grpc)
    }

    pub(super) fn address_for_peer(&self) -> String {
        self.peer_address.clone().unwrap_or_else(|| self.frontend())
    }
}

impl Host {
    /// Returns the value of `meridian server --services`.
    pub(super) fn service_list(&self) -> String {
        Vec::from_iter(self.services.iter().map(|service| service.name())).join(",")
    }
}

impl Service {
    pub(super) fn all() -> BTreeSet<Self> {
        [Self::Frontend, Self::History, Self::Matching, Self::Worker].into()
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Frontend => "frontend",
            Self::History => "history",
            Self::Matching => "matching",
            Self::Worker => "worker",
        }
    }
}

impl Temporal {
    pub(super) fn tls(&self) -> TlsFiles {
        TlsFiles {
            ca: self.ca_file.clone(),
            certificate: self.cert_file.clone(),
            key: self.key_file.clone(),
            server_name: self.server_name.clone(),
        }
    }
}

/// Returns the host of HOST:PORT.
pub(super) fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// A cluster stores only whole seconds, so any other value would never match.
fn whole_seconds<'de, D: Deserializer<'de>>(text: D) -> Result<Option<Duration>, D::Error> {
    let duration =
        proto_ids::duration_argument(&String::deserialize(text)?).map_err(Error::custom)?;
    if duration.subsec_nanos() != 0 {
        return Err(Error::custom("expected whole seconds, such as 30s or 5m"));
    }
    Ok(Some(duration))
}

/// Whether it is an absolute path of plain words.
fn is_plain_path(path: &str) -> bool {
    let is_plain = |part: &str| is_word(part) && part != "." && part != "..";
    (path.strip_prefix('/')).is_some_and(|path| path.split('/').all(is_plain))
}

fn is_word(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    !text.is_empty() && text.chars().all(is_plain)
}
