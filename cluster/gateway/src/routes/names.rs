//! Chooses one namespace for each name, because unrelated clusters can use the same name. Pure.
//!
//! Calls that moved to the other namespace would not find their workflows, and would start them
//! again. So a choice outlasts an outage, and ends only when its namespace is known to be deleted.

use std::collections::BTreeSet;

use cluster_rpc::channel::Address;
use proto_ids::maps::{HashMap, HashSet};

use super::frontends::{Contact, Frontend};

#[derive(Default)]
pub(super) struct Names {
    chosen: HashMap<String, Choice>,
    /// Until every frontend has been tried, the first to respond may not be the first in the list.
    has_started: bool,
    /// One line for each name that a responding cluster uses for another namespace.
    conflicts: BTreeSet<String>,
}

struct Choice {
    id: String,
    /// The frontends that have ever reported it.
    holders: HashSet<Address>,
}

/// A frontend, and the id that it reports for a name.
type Claim<'a> = (&'a Frontend, &'a str);

impl Names {
    pub(super) fn id_of(&self, name: &str) -> Option<&String> {
        self.chosen.get(name).map(|choice| &choice.id)
    }

    pub(super) fn conflicts(&self) -> &BTreeSet<String> {
        &self.conflicts
    }

    /// Takes the frontends in the order of the configuration.
    pub(super) fn choose(&mut self, frontends: &[Frontend]) {
        self.has_started |= frontends.iter().all(|it| it.contact != Contact::Pending);
        if !self.has_started {
            return;
        }
        let mut claims = HashMap::<&str, Vec<Claim<'_>>>::default();
        for frontend in frontends {
            for route in frontend.report.iter().flat_map(|it| it.by_id.values()) {
                claims
                    .entry(&route.name)
                    .or_default()
                    .push((frontend, &route.id));
            }
        }
        let mut earlier = std::mem::take(&mut self.chosen);
        self.conflicts.clear();
        for (name, claims) in claims {
            let choice = Choice::next(earlier.remove(name), &claims);
            self.conflicts.extend(choice.conflict(name, &claims));
            self.chosen.insert(name.to_owned(), choice);
        }
    }
}

impl Choice {
    /// Takes at least one claim, in the order of the configuration.
    fn next(earlier: Option<Self>, claims: &[Claim<'_>]) -> Self {
        let new = |id: &str| Self {
            id: id.to_owned(),
            holders: HashSet::default(),
        };
        let is_listed = |choice: &Self| claims.iter().any(|(_, id)| *id == choice.id);
        let mut choice = earlier
            .filter(is_listed)
            .unwrap_or_else(|| new(claims[0].1));
        // A silent cluster can still list a namespace that its peer has deleted and registered again.
        let responding = || claims.iter().filter(|(it, _)| it.contact == Contact::Up);
        if responding().all(|(_, id)| *id != choice.id)
            && let Some((_, id)) = responding().find(|(it, _)| choice.holders.contains(&it.address))
        {
            choice = new(id);
        }
        let holders = claims.iter().filter(|(_, id)| *id == choice.id);
        let holders = Vec::from_iter(holders.map(|(it, _)| it.address.clone()));
        choice.holders.extend(holders);
        choice
    }

    fn conflict(&self, name: &str, claims: &[Claim<'_>]) -> Option<String> {
        let (own, _) = claims.iter().find(|(_, id)| *id == self.id)?;
        let mut others = claims.iter().filter(|(_, id)| *id != self.id);
        let (other, _) = others.find(|(it, _)| it.contact == Contact::Up)?;
        Some(format!(
            "{} and {} have different namespaces named {name}; its calls go only to the first",
            own.address, other.address
        ))
    }
}
