//! The hosts of a cluster and the release that each one runs.
//!
//! Hosts announce their release in their member rows. The gossip format cannot carry it, because
//! releases before 0.3.0 reject longer datagrams.

use std::{collections::BTreeMap, sync::Arc};

use proto_ids::{FormatLevel, Release};
use schema_store::{StoreError, cluster::MemberRecord};

use crate::{Member, Membership, Role, StoreContacts, wire};

/// A host and its release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostEntry {
    /// The host.
    pub member: Member,
    /// `None` if the host runs a release before 0.3.0, or its row is missing.
    pub release: Option<Release>,
}

/// Lists the hosts of this cluster. Cheap to clone.
#[derive(Clone)]
pub struct Roster {
    membership: Membership,
    own: Arc<Release>,
    contacts: Option<Arc<StoreContacts>>,
}

impl HostEntry {
    /// Decodes a member row.
    pub fn from_row(row: &MemberRecord) -> Result<Self, StoreError> {
        let wire::Row {
            member, release, ..
        } = wire::decode_row(&row.data).map_err(|error| {
            StoreError::Corrupt(format!(
                "cannot decode the row of member {}: {error}",
                row.id
            ))
        })?;
        Ok(Self { member, release })
    }
}

impl Roster {
    /// Creates a roster. `contacts` is `None` for a cluster of one process, which has no rows.
    pub fn new(
        membership: Membership,
        own: Arc<Release>,
        contacts: Option<Arc<StoreContacts>>,
    ) -> Self {
        Self {
            membership,
            own,
            contacts,
        }
    }

    /// Returns every host that has a recent row or is in a ring, ordered by address.
    ///
    /// Both sources are needed: a starting host has a row before it gossips, and a host with a slow
    /// clock gossips although its row looks old.
    pub async fn hosts(&self) -> Result<Vec<HostEntry>, StoreError> {
        let mut hosts = BTreeMap::new();
        for role in Role::ALL {
            for member in self.membership.ring(role).members() {
                let entry = HostEntry {
                    member: Member::clone(member),
                    release: self.membership.is_me(member).then(|| (*self.own).clone()),
                };
                hosts.insert(member.id.clone(), entry);
            }
        }
        if let Some(contacts) = &self.contacts {
            for row in contacts.recent_rows().await? {
                hosts.insert(row.id.clone(), HostEntry::from_row(&row)?);
            }
        }
        let mut hosts: Vec<_> = hosts.into_values().collect();
        hosts.sort_by_key(|host| host.member.gossip);
        Ok(hosts)
    }

    /// Returns the highest level that every host supports, or `None` if a host announces none.
    pub async fn common_format_level(&self) -> Result<Option<FormatLevel>, StoreError> {
        let hosts = self.hosts().await?;
        let levels = hosts
            .iter()
            .map(|host| Some(host.release.as_ref()?.format_level));
        // `None` orders before every level.
        Ok(levels.min().flatten())
    }
}
