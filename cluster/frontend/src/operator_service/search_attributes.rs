//! AddSearchAttributes, RemoveSearchAttributes and ListSearchAttributes. The custom ones of a namespace are part of its record,
//! so every cluster that has a copy of it knows them.

use std::{collections::HashMap, sync::Arc};

use cluster_rpc::status;
use namespaces::Manager;
use namespaces::{
    Namespace, Refusal,
    rules::{self, Update},
};
use proto_messages::{
    attributes::CUSTOM,
    temporal::api::{
        namespace::v1::NamespaceConfig,
        operatorservice::v1::{
            AddSearchAttributesRequest, AddSearchAttributesResponse, ListSearchAttributesRequest,
            ListSearchAttributesResponse, RemoveSearchAttributesRequest,
            RemoveSearchAttributesResponse,
        },
    },
};
use tonic::Status;

use crate::{
    attributes,
    edge::{ChangeHere, ServeHere},
    frontend::Host,
    refusal, validate,
};

impl ChangeHere for AddSearchAttributesRequest {
    async fn change(
        self,
        host: &Host,
        manager: &Manager,
    ) -> Result<AddSearchAttributesResponse, Status> {
        if self.search_attributes.is_empty() {
            return Err(not_set());
        }
        for name in self.search_attributes.keys() {
            validate::storable("SearchAttributes", name)?;
        }
        let namespace = stored(host, &self.namespace).await?;
        let there = &namespace.custom_search_attribute_aliases;
        let wanted = self.search_attributes.into_iter().collect();
        let field_count = |kind| match host.about.indexes_every_field {
            true => usize::MAX,
            false => CUSTOM.iter().filter(|(_, of)| *of == kind).count(),
        };
        let named = rules::add_search_attributes(there, &wanted, field_count);
        match change(manager, &namespace, named).await {
            Ok(()) => Ok(AddSearchAttributesResponse {}),
            // Somebody else took the field since it was read.
            Err(Refusal::Invalid(text)) if text == rules::ALLOCATED => Err(status::unavailable(
                "Generated search attributes mapping unavailable.",
            )),
            Err(refused) => Err(refusal::of_change(refused)),
        }
    }
}

impl ChangeHere for RemoveSearchAttributesRequest {
    async fn change(
        self,
        host: &Host,
        manager: &Manager,
    ) -> Result<RemoveSearchAttributesResponse, Status> {
        if self.search_attributes.is_empty() {
            return Err(not_set());
        }
        let namespace = stored(host, &self.namespace).await?;
        let there = &namespace.custom_search_attribute_aliases;
        let freed = rules::remove_search_attributes(there, &self.search_attributes);
        let changed = change(manager, &namespace, freed).await;
        changed.map_err(refusal::of_change)?;
        Ok(RemoveSearchAttributesResponse {})
    }
}

impl ServeHere for ListSearchAttributesRequest {
    async fn serve(self, host: &Host) -> Result<ListSearchAttributesResponse, Status> {
        let namespace = stored(host, &self.namespace).await?;
        Ok(ListSearchAttributesResponse {
            custom_attributes: attributes::custom(&namespace.custom_search_attribute_aliases),
            system_attributes: attributes::system(),
            ..Default::default()
        })
    }
}

/// The namespace as it is stored now: who adds an attribute wants to see it.
pub(crate) async fn stored(host: &Host, name: &str) -> Result<Arc<Namespace>, Status> {
    if name.is_empty() {
        return Err(status::invalid_argument("Namespace is not set on request."));
    }
    validate::storable("Namespace", name)?;
    let found = host.manager.get(&name.into()).await;
    found.map_err(refusal::of_change)
}

/// Names fields, and takes names away.
async fn change(
    manager: &Manager,
    namespace: &Namespace,
    decided: Result<HashMap<String, String>, Refusal>,
) -> Result<(), Refusal> {
    let aliases = match decided {
        Ok(aliases) if !aliases.is_empty() => aliases,
        // The request may repeat an unconfirmed one, whose change it has found.
        unchanged => {
            if manager.changed_by_call().await?.is_some() {
                return Ok(());
            }
            manager.confirm(namespace).await?;
            return unchanged.map(drop);
        }
    };
    let wanted = Update {
        config: Some(NamespaceConfig {
            custom_search_attribute_aliases: aliases,
            ..Default::default()
        }),
        ..Default::default()
    };
    manager.update(&namespace.name, wanted).await?;
    Ok(())
}

fn not_set() -> Status {
    status::invalid_argument("SearchAttributes are not set on request.")
}
