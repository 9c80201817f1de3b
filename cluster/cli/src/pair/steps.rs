//! Finds what the operator must copy, start or restart, and where. Pure.
//!
//! The steps for sites, gateways and the witness compare what they have loaded with the pair's files, so
//! they disappear when they are done. The other holders cannot be observed, so only the command that
//! changes their files prints their steps.

mod gateways;
mod loaded;
mod releases;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use certs::{Peer, Served};
use cluster_runtime::terminal::shell_word;
use proto_failover::meridian::failover::v1::HostFiles;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use serde::Serialize;

use super::{
    authorities::{CLIENT, CLIENTS, GATEWAY, WITNESS, lineage},
    description::{Client, Description, Service, Site, host_of},
    directory::{Directory, FileChange},
    files::{BALANCER, Files, PROFILES, TEMPORAL},
    helm_commands::run_lines,
    observed::{Cluster, Observed},
    plan,
};
use crate::certificates::OPERATOR;

#[derive(Clone, Debug, Serialize)]
pub(super) struct Step {
    /// A site, or the folder or file in the pair's directory that the step concerns.
    pub target: String,
    pub text: String,
}

pub(super) struct Steps<'a> {
    description: &'a Description,
    directory: &'a Directory,
    files: Files,
}

/// What one host needs.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    Copy,
    /// A pod does not report the digest in its site's Helm values.
    Values,
    Restart,
    Start,
    Stop,
    Report,
}

impl Step {
    pub(super) fn new(target: &str, text: impl Into<String>) -> Self {
        Self {
            target: target.to_owned(),
            text: text.into(),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.target, self.text)
    }
}

impl<'a> Steps<'a> {
    pub(super) fn new(
        description: &'a Description,
        directory: &'a Directory,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            description,
            directory,
            files: directory.files()?,
        })
    }

    /// Returns the steps for the witness and the sites. A standby comes before the active site.
    pub(super) fn outstanding(&self, observed: &Observed) -> Vec<Step> {
        // No site has vouched for this directory's generation, so its files could undo a revocation.
        if let Some(site) = observed.rejecting.first()
            && observed.clusters.is_empty()
            && self.directory.state.has_run
        {
            let text = "it runs, but rejects this directory's operator certificate, which a newer copy of the \
                        directory may have revoked. Copy no file from here; see \
                        docs/guides/maintain-a-pair.md#share-the-directory";
            return vec![Step::new(site, text)];
        }
        let members = self.description.witness_members();
        let witness = members
            .iter()
            .filter_map(|member| self.for_witness(member, observed));
        let mut steps = Vec::from_iter(witness.map(|text| Step::new(WITNESS, text)));
        let mut sites = Vec::from_iter(&self.description.sites);
        sites.sort_by_key(|site| is_active(site, observed));
        for site in sites {
            steps.extend(
                self.for_site(site, observed)
                    .into_iter()
                    .map(|text| Step::new(&site.name, text)),
            );
        }
        steps.extend(self.for_connected_gateways(observed));
        steps.extend(self.for_gateway_values(observed));
        steps
    }

    /// Returns the steps for changed files that no host reports.
    pub(super) fn unobservable<'c>(
        &self,
        changes: impl IntoIterator<Item = &'c FileChange>,
    ) -> Vec<Step> {
        let changes = Vec::from_iter(changes);
        let mut steps = self.for_changed(changes.iter().map(|change| change.path.as_str()));
        steps.extend(self.for_new_gateway_release(&changes));
        steps
    }

    /// Returns the steps for the holders that only call the clusters, in a phase of a CA's replacement.
    pub(super) fn for_callers(&self) -> Vec<Step> {
        let clients = self.description.all_clients();
        let clients = clients.iter().map(Client::folder);
        let folders = clients.chain([GATEWAY, OPERATOR, TEMPORAL].map(str::to_owned));
        let paths = Vec::from_iter(folders.map(|folder| format!("{folder}/ca.pem")));
        self.for_changed(paths.iter().map(String::as_str))
    }

    fn for_changed<'p>(&self, paths: impl Iterator<Item = &'p str>) -> Vec<Step> {
        let mut texts = BTreeMap::new();
        for changed in paths.filter(|path| self.files.contains_key(*path)) {
            let (target, file) = changed.rsplit_once('/').unwrap_or((changed, ""));
            let path = self.directory.shown(target);
            if self.commands(target).is_some() {
                texts.extend(
                    self.for_release_file(target, file)
                        .map(|text| (target, text)),
                );
                continue;
            }
            let text = match (target, file) {
                (CLIENT, _) => format!(
                    "give {path} to all clients and workers, and restart those that do not reload it"
                ),
                _ if target.starts_with(&format!("{CLIENTS}/")) => {
                    format!("give {path} to that client, and restart it if it does not reload it")
                }
                (OPERATOR, _) => format!(
                    "replace any copies of {path} and {}, also in browsers",
                    self.directory.shown(PROFILES)
                ),
                (GATEWAY, "start.sh") if self.description.gateway.is_some() => {
                    format!("copy {path} to each gateway, and start or restart one at a time")
                }
                (GATEWAY, _) if self.description.gateway.is_some() => {
                    format!("copy {path} to each gateway; no restart is needed")
                }
                (BALANCER, _) => format!("copy {path} to the balancer, and reload HAProxy"),
                (WITNESS, "start.sh") => {
                    format!("copy {path} to its host, and restart it while the sites are running")
                }
                (WITNESS, "ca.crl") => format!("copy {path} to it, for the new revocation list"),
                (_, "values.yaml") => format!(
                    "helm upgrade {target} CHART -f {}, with your other values",
                    self.directory.shown(changed)
                ),
                (TEMPORAL, _) if self.description.temporal.is_some() => self.for_temporal(),
                _ => continue,
            };
            // The files are sorted, so the witness's restart replaces its copy.
            texts.insert(target, text);
        }
        texts
            .into_iter()
            .map(|(target, text)| Step::new(target, text))
            .collect()
    }

    /// Returns the steps that the migration of the namespaces still needs.
    pub(super) fn migration(&self, observed: &Observed) -> Vec<Step> {
        let Some(temporal) = &self.description.temporal else {
            return Vec::new();
        };
        let described = self.description.namespaces.iter().map(|one| &one.name);
        let shared = observed.namespaces().into_iter().map(|one| &one.name);
        let mut names = BTreeSet::from_iter(described.chain(shared));
        names.retain(|name| plan::awaits_migration(self.description, observed, name));
        let steps = names.into_iter().map(|name| {
            if observed.namespace(name).is_some_and(|one| one.active != temporal.name) {
                return format!("when {name} no longer needs to move back, set keep_replica = false in pair.toml");
            }
            let master = self.description.master();
            format!(
                "move {name}: meridian migrate --from {} --from-profile {TEMPORAL} --to {} {} -n {} --handover",
                temporal.address,
                master.frontend(),
                self.profile(master),
                shell_word(name)
            )
        });
        steps.map(|text| Step::new(TEMPORAL, text)).collect()
    }

    pub(super) fn for_temporal(&self) -> String {
        format!(
            "configure Temporal as {} describes",
            self.directory.shown("temporal/config.yaml")
        )
    }

    /// Says how to start a site on new hosts.
    pub(super) fn install(&self, site: &Site) -> String {
        let name = &site.name;
        if let Some(commands) = self.commands(name) {
            return run_lines(&commands.install());
        }
        if self.description.helm {
            return format!(
                "install {name}, and point {} at its frontend service: {} && \
                 helm install {name} CHART -f {} --set server.image.repository=IMAGE",
                site.address,
                self.apply_secrets(site),
                self.directory.shown(&format!("{name}/values.yaml")),
            );
        }
        let ips = Vec::from_iter(site.hosts.iter().map(|host| host.ip.to_string()));
        let hosts = if ips.is_empty() {
            site.address.clone()
        } else {
            ips.join(", ")
        };
        let mut text = self.start(name, &hosts);
        if !site.database.is_sqlite() {
            text += ", which reads DATABASE_PASSWORD from the file environment in that folder";
        }
        text
    }

    pub(super) fn start(&self, folder: &str, hosts: &str) -> String {
        format!(
            "copy {} to {hosts}, and run its start.sh or its meridian-{folder}.service",
            self.directory.shown(folder)
        )
    }

    fn for_site(&self, site: &Site, observed: &Observed) -> Vec<String> {
        let database = site.database.location();
        let Some(cluster) = observed.clusters.get(&site.name) else {
            let mut text = observed.error(&site.name).to_owned();
            let start = format!(". To start it, {}", self.install(site));
            let rebuild = if self.directory.state.has_run {
                ". If its database is lost, see docs/guides/maintain-a-pair.md#rebuild-a-lost-site"
            } else {
                ""
            };
            // No text may follow the commands of a release, which the operator pastes.
            if self.commands(&site.name).is_some() {
                let name = format!(". {} must lead to its frontend service", site.address);
                return vec![text + &name + rebuild + &start];
            }
            text.extend([&start, rebuild]);
            let folder = self.directory.named.join(&site.name);
            if folder.join("schema-created").exists() || folder.join("meridian.db").exists() {
                text += ". A server has run in that folder: do not copy its meridian.db* or schema-created";
            }
            return vec![text];
        };
        if self.directory.state.leaving.get(&site.name) == Some(&cluster.own.cluster_id) {
            if let Some(commands) = self.commands(&site.name) {
                return vec![format!(
                    "if {database} is its present database, pass --keeps-data {}. Otherwise keep its old \
                     database, and with the new one empty, {}",
                    site.name,
                    run_lines(&commands.reinstall())
                )];
            }
            return vec![format!(
                "stop all its hosts, and keep its old database. With {database} new and empty, {}. If that \
                 is its present database, pass --keeps-data {} instead",
                self.install(site),
                site.name
            )];
        }
        let Some(hosts) = &cluster.hosts else {
            return vec![format!(
                "upgrade it to release 0.6.0 or later before you copy {}; see docs/guides/upgrade.md",
                self.directory.shown(&site.name)
            )];
        };
        let needs = self.needs(site, hosts).into_iter();
        let mut texts = Vec::from_iter(
            needs.map(|(need, names)| self.explain(site, &need, &names.join(", "), observed)),
        );
        texts.extend(shard_mismatch(site, cluster));
        texts
    }

    /// Groups the names of a site's hosts by what they need.
    fn needs(&self, site: &Site, running: &[HostFiles]) -> BTreeMap<Need, Vec<String>> {
        let mut needs = BTreeMap::<_, Vec<_>>::new();
        let is_loopback = |host: &HostFiles| host_of(&host.address) == "127.0.0.1";
        for host in running {
            let ip = host_of(&host.address);
            let described = site.hosts.iter().find(|one| one.ip.to_string() == ip);
            let need = match described {
                Some(described) if described.service_list() != host.services.join(",") => {
                    Some(Need::Restart)
                }
                None if !site.hosts.is_empty() && is_loopback(host) => Some(Need::Restart),
                None if !site.hosts.is_empty() => Some(Need::Stop),
                _ => {
                    let files = host.loaded.as_ref().map_or(&[][..], |it| &it.files);
                    self.need_for_files(&site.name, files)
                        .max(self.need_for_values(&site.name, files))
                }
            };
            if let Some(need) = need {
                needs
                    .entry(need)
                    .or_default()
                    .push(if is_loopback(host) { &site.address } else { ip }.to_owned());
            }
        }
        for ip in site.hosts.iter().map(|host| host.ip.to_string()) {
            if !running.iter().any(|host| host_of(&host.address) == ip) {
                needs.entry(Need::Start).or_default().push(ip);
            }
        }
        // Every host has withdrawn, so none was checked.
        if running.is_empty() {
            needs.insert(Need::Report, vec![site.address.clone()]);
        }
        needs
    }

    fn explain(&self, site: &Site, need: &Need, hosts: &str, observed: &Observed) -> String {
        let copy = format!("copy {} to {hosts}", self.directory.shown(&site.name));
        match need {
            Need::Copy if self.commands(&site.name).is_some() => format!(
                "the pods {hosts} have older secrets; {}",
                run_lines(&[self.apply_secrets(site)])
            ),
            Need::Values => self.for_older_values(&site.name, hosts),
            Need::Copy if self.description.helm => format!(
                "{}; the pods {hosts} have older secrets",
                self.apply_secrets(site)
            ),
            Need::Copy => format!("{copy}; no restart is needed"),
            Need::Restart => match self.description.peer_of(&site.name) {
                Some(peer) if is_active(site, observed) && !is_redundant(site, observed) => {
                    format!(
                        "{copy}, and restart it. That interrupts {0}, so first run: meridian cluster evacuate --from {0} --to {1} {2}",
                        site.name,
                        peer.name,
                        self.profile(site)
                    )
                }
                _ => format!("{copy}, and restart one host at a time"),
            },
            Need::Start => self.start(&site.name, hosts),
            Need::Stop => format!("stop the server on {hosts}, which pair.toml does not list"),
            Need::Report => format!(
                "{hosts} reported none of this pair's files; check that it works, and runs release 0.6.0 or later"
            ),
        }
    }

    fn for_witness(&self, member: &str, observed: &Observed) -> Option<String> {
        let host = host_of(member);
        let copy = format!("copy {} to {host}", self.directory.shown(WITNESS));
        let is_etcd = !self.description.etcd.is_empty();
        let silent = format!("cannot reach {member}: {}", observed.error(member));
        if let Some(commands) = self.commands(WITNESS) {
            return Some(match observed.witness.get(member) {
                Some(served) if self.is_current(served) => {
                    return self.for_witness_values(observed);
                }
                Some(_) => format!(
                    "it has an older secret; {}",
                    run_lines(&[commands.apply_secrets()])
                ),
                None => format!(
                    "{silent}. {host} must lead to its service. To start it, {}",
                    run_lines(&commands.install())
                ),
            });
        }
        Some(match observed.witness.get(member) {
            Some(served) if self.is_current(served) => return None,
            Some(_) if is_etcd => format!("{copy}, and restart the member {member}"),
            Some(_) => format!("{copy}; no restart is needed"),
            None if is_etcd => {
                format!("{silent}. To start it, {copy}, and run etcd with those certificates")
            }
            None => format!("{silent}. To start it, {}", self.start(WITNESS, host)),
        })
    }

    /// An etcd can have a certificate from another CA, trust further CAs, or use passwords.
    fn is_current(&self, served: &Served) -> bool {
        let certificates = |path: &str| {
            let pem = self.files.get(path).map_or("", String::as_str);
            Vec::from_iter(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten())
        };
        let is_ours = Peer::of(&served.certificate)
            .is_ok_and(|own| own.common_name.as_deref() == Some(WITNESS));
        if is_ours && !certificates("witness/witness.pem").contains(&served.certificate) {
            return false;
        }
        let cas = certificates("witness/ca.pem");
        let wanted = BTreeSet::from_iter(cas.iter().flat_map(Peer::of).map(|ca| ca.subject));
        let mut trusted = BTreeSet::from_iter(served.client_issuers.iter().cloned());
        if self.description.witness.is_none() {
            trusted.retain(|subject| wanted.iter().any(|ca| lineage(ca) == lineage(subject)));
        }
        trusted == wanted || served.client_issuers.is_empty()
    }

    fn apply_secrets(&self, site: &Site) -> String {
        if let Some(commands) = self.commands(&site.name) {
            return commands.apply_secrets();
        }
        format!(
            "kubectl apply -f {}",
            self.directory.shown(&format!("{}/secrets.json", site.name))
        )
    }

    fn profile(&self, site: &Site) -> String {
        format!(
            "--config-file {} --profile {}",
            self.directory.shown(PROFILES),
            site.name
        )
    }
}

fn is_active(site: &Site, observed: &Observed) -> bool {
    observed
        .namespaces()
        .iter()
        .any(|one| one.active == site.name && 1 < one.clusters.len())
}

/// Whether the site serves while any one of its hosts restarts.
fn is_redundant(site: &Site, observed: &Observed) -> bool {
    let hosts = observed
        .clusters
        .get(&site.name)
        .and_then(|cluster| cluster.hosts.as_deref());
    let services = hosts
        .unwrap_or_default()
        .iter()
        .flat_map(|host| &host.services);
    Service::all().into_iter().all(|service| {
        1 < services
            .clone()
            .filter(|name| *name == service.name())
            .count()
    })
}

fn shard_mismatch(site: &Site, cluster: &Cluster) -> Option<String> {
    let running = cluster.own.history_shard_count;
    (running != i32::from(site.shards)).then(|| {
        format!("its database has {running} shards. Set that in pair.toml and pass --keeps-data {}, or give it a new database", site.name)
    })
}
