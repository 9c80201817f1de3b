//! Refuses an edit of the description that would lock an application out. Pure.

use std::iter;

use anyhow::{bail, ensure};

use super::{description::Description, observed::Observed};

const REMEDY: &str = "If that is intended, pass --remove-access";

/// A new name is more likely a typing error than a namespace.
pub(super) fn check_names(after: &Description, observed: &Observed) -> anyhow::Result<()> {
    let existing = observed.namespaces();
    let names = after.namespaces.iter().map(|one| &one.name);
    for name in names.filter(|name| observed.namespace(name).is_none()) {
        if let Some(other) = existing
            .iter()
            .find(|it| it.name.eq_ignore_ascii_case(name))
        {
            bail!(
                "the namespace {name} would differ from {} only in case. Correct pair.toml, or first \
                 register it with `meridian namespace register`",
                other.name
            );
        }
    }
    Ok(())
}

/// What a silent site has counts as in use.
pub(super) fn check_kept(
    before: &Description,
    after: &Description,
    observed: &Observed,
) -> anyhow::Result<()> {
    let has_silent_site = observed.clusters.len() < before.sites.len();
    let exists = |name: &str| has_silent_site || name == "*" || observed.namespace(name).is_some();
    let clients = after.all_clients();
    for old in before.all_clients() {
        let new = clients.iter().find(|it| it.name == old.name);
        let is_lost = |name: &&String| {
            exists(name) && new.is_none_or(|new| new.role < old.role || !new.covers(name))
        };
        let lost = Vec::from_iter(old.namespaces.iter().filter(is_lost).map(String::as_str));
        ensure!(
            lost.is_empty(),
            "the holders of the certificate {} would lose their {} access to {}. {REMEDY}",
            old.name,
            old.role.name(),
            lost.join(", ")
        );
        ensure!(
            new.is_some() || before.issuers.is_empty(),
            "the certificate {} would be revoked, while clients with tokens may connect with it. {REMEDY}",
            old.name
        );
    }
    for old in &before.issuers {
        let known = Vec::from_iter(old.preceding(&before.issuers));
        if let Some(new) =
            (old.preceding(&after.issuers)).find(|new| known.iter().all(|it| it.keys != new.keys))
        {
            bail!(
                "{} comes before {}, and would decide about its tokens if it has their keys. Move it down. {REMEDY}",
                new.name,
                old.name
            );
        }
        for (rule, name) in old
            .rules
            .iter()
            .flat_map(|it| iter::repeat(it).zip(&it.namespaces))
        {
            ensure!(
                !exists(name) || after.issuers.iter().any(|new| new.keeps(old, rule, name)),
                "the tokens of {} with {:?} may lose their {} access to {name}. {REMEDY}",
                old.name,
                rule.claims,
                rule.role.name()
            );
        }
    }
    for name in before.neighbours.iter().flat_map(|it| &it.namespaces) {
        ensure!(
            after.shares(name),
            "the clients and gateways of one pair would lose their access to {name} in the other. {REMEDY}"
        );
    }
    for old in &before.sites {
        let new = after.site(&old.name).map_or(old.ports, |it| it.ports);
        ensure!(
            (old.ports.grpc, old.ports.http) == (new.grpc, new.http),
            "the clients of {} would have to use another port. {REMEDY}",
            old.name
        );
    }
    let has_gateways = has_silent_site || observed.gateways().any(|it| it.is_connected);
    ensure!(
        before.gateway.is_none() || after.gateway.is_some() || !has_gateways,
        "the gateways' certificate would be revoked, while clients may still use them. {REMEDY}"
    );
    if let Some((old, new)) = before.gateway.as_ref().zip(after.gateway.as_ref()) {
        ensure!(
            old.eq_ignore_ascii_case(new),
            "the gateways' certificate would no longer be valid for {old}, which clients may use. {REMEDY}"
        );
    }
    let (old, new) = (before.gateway_ports, after.gateway_ports);
    ensure!(
        (old.grpc, old.http) == (new.grpc, new.http) || !has_gateways,
        "the clients of the gateways would have to use another port. {REMEDY}"
    );
    Ok(())
}
