//! The tables `[[client]]`: applications and tools, each with a certificate of its own.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use serde::Deserialize;

use super::{Description, check::check_name};
use crate::pair::authorities::{CLIENT, CLIENTS, GATEWAY};

/// Stands for the cluster and all of its namespaces.
pub(super) const ALL: &str = "*";

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::pair) struct Client {
    pub name: String,
    pub namespaces: Vec<String>,
    #[serde(default)]
    pub role: Role,
}

/// Each includes the ones before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(in crate::pair) enum Role {
    Read,
    #[default]
    Write,
    Admin,
}

impl Role {
    /// Returns the permission as a server reads it.
    pub(super) fn permission_in(self, namespace: &str) -> String {
        let place = if namespace == ALL {
            "temporal-system"
        } else {
            namespace
        };
        format!("{place}:{}", self.name())
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        }
    }
}

impl Client {
    pub fn covers(&self, namespace: &str) -> bool {
        self.namespaces
            .iter()
            .any(|it| it == namespace || it == ALL)
    }

    /// The folder of its files in the pair's directory.
    pub fn folder(&self) -> String {
        match self.name.as_str() {
            CLIENT => CLIENT.to_owned(),
            name => format!("{CLIENTS}/{name}"),
        }
    }

    /// Returns the items of a YAML list.
    pub fn permissions(&self) -> String {
        let permissions =
            (self.namespaces.iter()).map(|name| format!("\"{}\"", self.role.permission_in(name)));
        Vec::from_iter(permissions).join(", ")
    }
}

impl Description {
    /// The certificate `client` comes first. Unless it is described, it may write to every namespace.
    pub(in crate::pair) fn all_clients(&self) -> Vec<Client> {
        let (mut all, others): (Vec<_>, Vec<_>) =
            (self.clients.iter().cloned()).partition(|it| it.name == CLIENT);
        if all.is_empty() {
            all.push(Client {
                name: CLIENT.to_owned(),
                namespaces: self.namespaces.iter().map(|it| it.name.clone()).collect(),
                role: Role::Write,
            });
        }
        all.extend(others);
        all
    }

    pub(super) fn check_clients(&self) -> anyhow::Result<()> {
        let mut names = BTreeSet::new();
        for client in &self.clients {
            let name = &client.name;
            ensure!(names.insert(name), "client {name} is listed twice");
            self.check_client(client)
                .with_context(|| format!("client {name:?}"))?;
        }
        Ok(())
    }

    fn check_client(&self, client: &Client) -> anyhow::Result<()> {
        let name = client.name.as_str();
        if name != CLIENT {
            check_name("client", name)?;
            let is_temporal = self.temporal.as_ref().is_some_and(|it| it.name == name);
            ensure!(
                self.site(name).is_none() && name != GATEWAY && !is_temporal,
                "a cluster or the gateway has a certificate of that name"
            );
            ensure!(
                self.site(CLIENTS).is_none(),
                "a site has the folder {CLIENTS}"
            );
        }
        for namespace in &client.namespaces {
            if namespace == ALL {
                // Whoever holds the clients' CA would otherwise be able to issue an operator.
                ensure!(
                    client.role == Role::Read,
                    "only the role read can have \"{ALL}\""
                );
            } else {
                ensure!(
                    self.namespaces.iter().any(|it| it.name == *namespace),
                    "no [[namespace]] is named {namespace:?}"
                );
            }
        }
        Ok(())
    }
}
