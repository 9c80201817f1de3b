//! The validated description of a pair. Its texts contain no character that YAML, TOML, a shell or
//! a certificate pattern would interpret, so templates can insert them between quotes.

use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, Ipv6Addr},
};

use anyhow::{Context, bail, ensure};

use super::init::InitArgs;

/// Names of other certificates and directories.
const RESERVED: [&str; 6] = [
    "ca",
    "client",
    "internode",
    "localhost",
    "operator",
    "witness",
];
const URL_FORM: &str = "expected postgres://USER@HOST[:PORT]/DATABASE or mysql://..., of letters, \
                        digits, dots, dashes and underscores";

pub(super) struct Layout {
    /// The first is the master cluster.
    pub sites: [Site; 2],
    pub namespace: String,
    pub shards: u16,
    pub balancer: Option<String>,
    pub witness: Option<String>,
    pub is_helm: bool,
}

pub(super) struct Site {
    pub name: String,
    pub host: String,
    /// `None` for SQLite.
    pub database: Option<Database>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Database {
    pub plugin: &'static str,
    pub address: String,
    pub name: String,
    pub user: String,
    pub attributes: BTreeMap<String, String>,
}

impl Layout {
    pub(super) fn new(args: &InitArgs) -> anyhow::Result<Self> {
        let [first, second] = args.site.as_slice() else {
            bail!("give --site twice, once for each cluster");
        };
        let mut sites = [first, second].map(|site| Site {
            name: site.cluster.clone(),
            host: site.host.clone(),
            database: None,
        });
        for text in &args.database {
            // Errors omit the text, which may contain a password.
            let (name, url) = text.split_once('=').unwrap_or_default();
            let site = sites.iter_mut().find(|site| site.name == name);
            let site = site.context("--database must be NAME=URL, with the NAME of a --site")?;
            ensure!(site.database.is_none(), "{name} has two --database options");
            let database = Database::parse(url);
            site.database = Some(database.with_context(|| format!("invalid database of {name}"))?);
        }
        let layout = Self {
            sites,
            namespace: args.namespace.clone(),
            shards: args.shards,
            balancer: args.balancer.clone(),
            witness: args.witness.clone(),
            is_helm: args.helm,
        };
        layout.check()?;
        Ok(layout)
    }

    fn check(&self) -> anyhow::Result<()> {
        let [first, second] = &self.sites;
        ensure!(
            first.name != second.name && first.host != second.host,
            "the two sites need different names and hosts; for a pair on one machine, use \
             `meridian up`"
        );
        if let (Some(one), Some(other)) = (&first.database, &second.database) {
            ensure!(
                !one.is_same_as(other),
                "both sites have database {} at {}; each cluster needs its own. If that host name \
                 resolves differently at each site, use two database names",
                one.name,
                one.address
            );
        }
        let others = Vec::from_iter(self.balancer.iter().chain(&self.witness));
        for host in others.iter().copied().chain([&first.host, &second.host]) {
            ensure!(
                host.parse::<Ipv6Addr>().is_err(),
                "{host} is an IPv6 address; use a DNS name or an IPv4 address"
            );
        }
        for (site, peer) in [(first, second), (second, first)] {
            let name = &site.name;
            let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
            ensure!(
                name.chars().all(is_plain)
                    && name.starts_with(|c: char| c.is_ascii_lowercase())
                    && !name.ends_with('-')
                    && !RESERVED.contains(&name.as_str()),
                "invalid cluster name {name:?}: start with a letter, use lower-case letters, \
                 digits and inner dashes, and avoid {}",
                RESERVED.join(", ")
            );
            ensure!(
                peer.host != *name && !others.contains(&name),
                "another host is named {name}, so its certificate would identify it as that \
                 cluster; use its full DNS name"
            );
            ensure!(
                !others.contains(&&site.host),
                "{} runs cluster {name}; the balancer and the witness need another host",
                site.host
            );
            ensure!(
                !self.is_helm || site.database.is_some(),
                "the chart does not support SQLite; add --database {name}=URL"
            );
        }
        Ok(())
    }
}

impl Database {
    /// A loopback address names a different server at each site.
    fn is_same_as(&self, other: &Self) -> bool {
        let (host, _) = self.address.split_once(':').unwrap_or_default();
        let is_local = host.eq_ignore_ascii_case("localhost")
            || host.parse::<Ipv4Addr>().is_ok_and(|ip| ip.is_loopback());
        !is_local && self.address.eq_ignore_ascii_case(&other.address) && self.name == other.name
    }

    fn parse(url: &str) -> anyhow::Result<Self> {
        let (plugin, port, rest) = match url.split_once("://") {
            Some(("postgres" | "postgresql", rest)) => ("postgres12", 5432, rest),
            Some(("mysql", rest)) => ("mysql8", 3306, rest),
            _ => bail!(URL_FORM),
        };
        let (user, rest) = rest.split_once('@').context(URL_FORM)?;
        ensure!(
            !user.contains(':') && !rest.contains("password="),
            "remove the password; the server reads it from DATABASE_PASSWORD"
        );
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (address, name) = rest.split_once('/').context(URL_FORM)?;
        let (host, port) = match address.split_once(':') {
            Some((host, port)) => (host, port.parse::<u16>().ok().context(URL_FORM)?),
            None => (address, port),
        };
        ensure!([user, host, name].into_iter().all(is_word), URL_FORM);
        let mut attributes = BTreeMap::new();
        for option in query.split('&').filter(|option| !option.is_empty()) {
            let (key, value) = option.split_once('=').unwrap_or_default();
            ensure!(
                is_word(key) && is_word(&value.replace('/', "-")),
                "a driver option must be KEY=VALUE, of letters, digits and . - _ /"
            );
            attributes.insert(key.to_owned(), value.to_owned());
        }
        Ok(Self {
            plugin,
            address: format!("{host}:{port}"),
            name: name.to_owned(),
            user: user.to_owned(),
            attributes,
        })
    }
}

/// Parses `--namespace`. A role in `temporal-system` would apply to every namespace.
pub(super) fn namespace(text: &str) -> Result<String, &'static str> {
    match is_word(text) && !text.eq_ignore_ascii_case("temporal-system") {
        true => Ok(text.to_owned()),
        false => Err("expected letters, digits, dots, dashes or underscores; not temporal-system"),
    }
}

fn is_word(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    !text.is_empty() && text.chars().all(is_plain)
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

    fn layout(line: &str) -> anyhow::Result<Layout> {
        let words = std::iter::once("init").chain(line.split(' '));
        Layout::new(&Line::try_parse_from(words)?.args)
    }

    #[test]
    fn a_database_url_gets_its_default_port_and_keeps_its_options() {
        let line = format!("{SITES} --database east=mysql://app@db/orders?tls=true");
        let [west, east] = layout(&line).expect("a layout").sites;
        let expected = Database {
            plugin: "mysql8",
            address: "db:3306".into(),
            name: "orders".into(),
            user: "app".into(),
            attributes: [("tls".into(), "true".into())].into(),
        };
        assert_eq!((west.database, east.database), (None, Some(expected)));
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
            ("SITES --helm", "SQLite"),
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
            let error = layout(&line.replace("SITES", SITES)).err().expect(line);
            let error = format!("{error:#}");
            assert!(error.contains(expected), "{line}: {error}");
            assert!(!error.contains("secret"), "{line}: {error}");
        }
    }
}
