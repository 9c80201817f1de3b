//! Rejects a description that would give invalid files, or certificates that pass for one another.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, ensure};

use super::{Description, Protection, Service, Site, Temporal, host_of, is_word};
use crate::certificates::host_name;

/// Names of other certificates and directories.
const RESERVED: [&str; 6] = [
    "ca",
    "client",
    "internode",
    "localhost",
    "operator",
    "witness",
];
const DAY: Duration = Duration::from_secs(86_400);
const SHARDS_MAX: u16 = 16_384;

impl Description {
    pub(in crate::pair) fn check(&self) -> anyhow::Result<()> {
        ensure!(
            (1..=2).contains(&self.sites.len()),
            "a pair has one or two sites"
        );
        ensure!(
            self.failover_version_increment < i32::MAX.into(),
            "failover_version_increment must be below {}",
            i32::MAX
        );
        ensure!(
            self.witness.is_none() || self.etcd.is_empty(),
            "set either witness or etcd"
        );
        ensure!(
            !self.helm || (self.balancer.is_none() && self.temporal.is_none()),
            "a pair for Helm cannot have a balancer or [temporal]"
        );
        let hosts = [
            ("balancer", &self.balancer),
            ("gateway", &self.gateway),
            ("witness", &self.witness),
        ];
        for (key, host) in hosts {
            (host.iter().try_for_each(|host| check_host(host))).context(key)?;
        }
        (self
            .etcd
            .iter()
            .try_for_each(|member| check_address(member)))
        .context("etcd")?;
        if let [first, second] = &self.sites[..] {
            check_apart(first, second)?;
        }
        for site in &self.sites {
            self.check_site(site)
                .with_context(|| format!("site {}", site.name))?;
        }
        if let Some(backups) = &self.backups {
            backups.provider()?;
            backups.check_pod_access(self.kubernetes.is_some())?;
        }
        if let Some(temporal) = &self.temporal {
            self.check_temporal(temporal)?;
        }
        self.check_kubernetes()?;
        self.check_ports()?;
        self.check_namespaces()?;
        self.check_neighbours()?;
        self.check_issuers()?;
        self.check_clients()
    }

    fn check_namespaces(&self) -> anyhow::Result<()> {
        ensure!(!self.namespaces.is_empty(), "add a [[namespace]]");
        let mut names = BTreeSet::new();
        for namespace in &self.namespaces {
            let name = &namespace.name;
            namespace_name(name)
                .map_err(anyhow::Error::msg)
                .with_context(|| format!("namespace {name:?}"))?;
            ensure!(names.insert(name), "namespace {name} is listed twice");
            ensure!(
                namespace.protection == Protection::Automatic
                    || (namespace.min_interval.is_none() && namespace.without_standby.is_none()),
                "min_interval and without_standby of {name} need automatic protection"
            );
            // A number without a unit would be seconds.
            ensure!(
                namespace.retention.is_none_or(|it| DAY <= it),
                "the retention of {name} must be at least a day, as in \"30d\""
            );
            if let Some(retention) = namespace.backup_retention {
                ensure!(
                    self.backups.is_some(),
                    "backup_retention of {name} needs [backups]"
                );
                ensure!(
                    (DAY / 24..=DAY * 3_650).contains(&retention),
                    "backup_retention of {name} must be from \"1h\" to \"3650d\""
                );
            }
            ensure!(
                namespace.protection < Protection::Automatic || !self.witness_members().is_empty(),
                "namespace {name} has automatic protection, which needs `witness` or `etcd`"
            );
        }
        Ok(())
    }

    fn check_site(&self, site: &Site) -> anyhow::Result<()> {
        let name = &site.name;
        check_name("cluster", name)?;
        check_host(&site.address)?;
        site.other_names
            .iter()
            .try_for_each(|host| check_host(host))?;
        site.peer_address
            .iter()
            .try_for_each(|address| check_address(address))?;
        self.check_identity(name)?;
        ensure!(
            !self
                .balancer
                .iter()
                .chain(&self.witness)
                .any(|host| *host == site.address),
            "{} runs cluster {name}; the balancer and the witness need another host",
            site.address
        );
        ensure!(
            (1..=SHARDS_MAX).contains(&site.shards),
            "shards must be from 1 to {SHARDS_MAX}"
        );
        ensure!(
            (1..self.failover_version_increment).contains(&site.initial_failover_version),
            "initial_failover_version must be at least 1, and below failover_version_increment"
        );
        if self.helm {
            ensure!(
                !site.database.is_sqlite(),
                "the chart does not support SQLite; add --database {name}=URL"
            );
            ensure!(
                site.hosts.is_empty(),
                "with Helm, set replicaCount in values.yaml instead of hosts"
            );
        }
        if site.hosts.is_empty() {
            Ok(())
        } else {
            check_hosts(site)
        }
    }

    /// A certificate identifies a cluster by a DNS name, so no other certificate may have that name.
    fn check_identity(&self, cluster: &str) -> anyhow::Result<()> {
        ensure!(
            self.gateway.is_none() || cluster != "gateway",
            "a pair with a gateway cannot have a cluster of that name"
        );
        let others = self.sites.iter().filter(|site| site.name != cluster);
        let mut hosts = Vec::from_iter(others.flat_map(|site| self.certificate_hosts(site)));
        hosts.extend(self.gateway.clone());
        hosts.extend(
            self.witness_members()
                .iter()
                .map(|member| host_of(member).to_owned()),
        );
        ensure!(
            !hosts.iter().any(|host| host.eq_ignore_ascii_case(cluster)),
            "another host is named {cluster}, so its certificate would identify it as that \
             cluster; use its full DNS name"
        );
        Ok(())
    }

    fn check_temporal(&self, temporal: &Temporal) -> anyhow::Result<()> {
        let name = temporal.name.to_ascii_lowercase();
        ensure!(
            is_word(&name) && !RESERVED.contains(&name.as_str()),
            "no certificate can be issued for a Temporal cluster named {name:?}"
        );
        ensure!(
            self.site(&name).is_none() && self.site("temporal").is_none(),
            "no site can be named {name} or temporal while it migrates from that cluster"
        );
        self.check_identity(&name)?;
        check_address(&temporal.address)?;
        // The server chooses the TLS of a call by its host.
        let mut called = self.witness_members();
        called.extend(self.sites.iter().map(Site::address_for_peer));
        ensure!(
            !called
                .iter()
                .any(|other| host_of(other) == host_of(&temporal.address)),
            "Temporal needs another host name than the sites and the witness"
        );
        temporal
            .server_name
            .iter()
            .try_for_each(|host| check_host(host))?;
        ensure!(
            temporal.cert_file.is_some() == temporal.key_file.is_some(),
            "[temporal] needs cert_file and key_file together"
        );
        ensure!(
            temporal.ca_file.is_some()
                || (temporal.cert_file.is_none() && temporal.server_name.is_none()),
            "[temporal] needs ca_file to use TLS"
        );
        let files = [&temporal.ca_file, &temporal.cert_file, &temporal.key_file];
        ensure!(
            files.into_iter().flatten().all(|file| file.is_absolute()),
            "the files in [temporal] need absolute paths"
        );
        Ok(())
    }
}

/// The name becomes a folder, and a pattern for a certificate's subject.
pub(super) fn check_name(kind: &str, name: &str) -> anyhow::Result<()> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    ensure!(
        name.chars().all(is_plain)
            && name.starts_with(|c: char| c.is_ascii_lowercase())
            && !name.ends_with('-')
            && !RESERVED.contains(&name),
        "invalid {kind} name {name:?}: start with a letter, use lower-case letters, \
         digits and inner dashes, and avoid {}",
        RESERVED.join(", ")
    );
    Ok(())
}

fn check_apart(first: &Site, second: &Site) -> anyhow::Result<()> {
    ensure!(
        first.name != second.name && first.address != second.address,
        "the two sites need different names and hosts; for a pair on one machine, use `meridian up`"
    );
    ensure!(
        first.database.is_local() || first.database.location() != second.database.location(),
        "both sites have the database {}; each cluster needs its own. If that host name \
         resolves differently at each site, use two database names",
        first.database.location()
    );
    ensure!(
        first.initial_failover_version != second.initial_failover_version,
        "each site needs its own initial_failover_version"
    );
    ensure!(
        (1..=SHARDS_MAX)
            .any(|count| count.is_multiple_of(first.shards) && count.is_multiple_of(second.shards)),
        "the sites' shard counts must be positive, with a common multiple of at most {SHARDS_MAX}"
    );
    Ok(())
}

fn check_hosts(site: &Site) -> anyhow::Result<()> {
    ensure!(
        !site.database.is_sqlite(),
        "an SQLite database serves one process; remove hosts"
    );
    let mut ips = BTreeSet::new();
    for host in &site.hosts {
        ensure!(
            !host.ip.is_unspecified(),
            "a host needs the IP address at which the others reach it"
        );
        ensure!(ips.insert(host.ip), "host {} is listed twice", host.ip);
        ensure!(
            !host.services.is_empty(),
            "host {} has no services",
            host.ip
        );
    }
    for service in Service::all() {
        ensure!(
            site.hosts
                .iter()
                .any(|host| host.services.contains(&service)),
            "no host runs the {} service; list all hosts, also the first",
            service.name()
        );
    }
    Ok(())
}

fn check_host(host: &str) -> anyhow::Result<()> {
    ensure!(
        host_name(host).is_ok_and(|name| name == host),
        "{host:?} must be a DNS name in lower case or an IPv4 address, without a port"
    );
    ensure!(
        !host.contains(':'),
        "{host} is an IPv6 address; use a DNS name or an IPv4 address"
    );
    Ok(())
}

fn check_address(address: &str) -> anyhow::Result<()> {
    let has_port = address
        .rsplit_once(':')
        .is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    ensure!(has_port, "{address:?} must be HOST:PORT");
    check_host(host_of(address))
}

/// Parses a namespace's name. A role in `temporal-system` would apply to every namespace.
pub(in crate::pair) fn namespace_name(text: &str) -> Result<String, &'static str> {
    if is_word(text) && !text.eq_ignore_ascii_case("temporal-system") {
        Ok(text.to_owned())
    } else {
        Err("expected letters, digits, dots, dashes or underscores; not temporal-system")
    }
}
