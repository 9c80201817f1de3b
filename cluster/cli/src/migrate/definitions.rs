//! Copies the search attributes and Nexus endpoints that replication does not carry.

use std::collections::HashMap;

use proto_messages::temporal::api::{
    nexus::v1::{Endpoint, EndpointSpec, endpoint_target::Variant},
    operatorservice::v1::{
        AddSearchAttributesRequest, CreateNexusEndpointRequest, ListNexusEndpointsRequest,
        ListSearchAttributesRequest, UpdateNexusEndpointRequest,
    },
};
use tonic::Code;

use super::{job::Job, site::Site};

pub(super) async fn copy(job: &Job<'_>) -> anyhow::Result<()> {
    copy_search_attributes(job).await?;
    let existing = endpoints(job.target()).await?;
    for endpoint in endpoints(job.source()).await? {
        copy_endpoint(job, endpoint.spec.unwrap_or_default(), &existing).await?;
    }
    Ok(())
}

pub(super) async fn search_attributes(
    job: &Job<'_>,
    site: &Site,
) -> anyhow::Result<HashMap<String, i32>> {
    let request = ListSearchAttributesRequest {
        namespace: job.namespace.clone(),
    };
    let listed = site.call("list search attributes", request).await?;
    Ok(listed.custom_attributes)
}

/// Those of a Temporal cluster with Elasticsearch are not part of the namespace.
async fn copy_search_attributes(job: &Job<'_>) -> anyhow::Result<()> {
    let existing = search_attributes(job, job.target()).await?;
    let mut missing = search_attributes(job, job.source()).await?;
    missing.retain(|name, kind| existing.get(name) != Some(kind));
    if let Some(name) = missing.keys().find(|name| existing.contains_key(*name)) {
        anyhow::bail!("search attribute {name} has different types in the two clusters");
    }
    if !missing.is_empty() {
        let count = missing.len();
        let request = AddSearchAttributesRequest {
            namespace: job.namespace.clone(),
            search_attributes: missing,
        };
        job.target().call("add search attributes", request).await?;
        job.progress(format!("copied {count} search attributes"));
    }
    Ok(())
}

pub(super) async fn endpoints(site: &Site) -> anyhow::Result<Vec<Endpoint>> {
    let (mut all, mut request) = (Vec::new(), ListNexusEndpointsRequest::default());
    loop {
        let page = site.call_if_enabled("list Nexus endpoints", request.clone());
        let page = page.await?.unwrap_or_default();
        all.extend(page.endpoints);
        if page.next_page_token.is_empty() {
            return Ok(all);
        }
        request.next_page_token = page.next_page_token;
    }
}

/// Any workflow may call any endpoint, so all are copied. An existing endpoint is replaced only if
/// it targets this namespace in both clusters.
async fn copy_endpoint(
    job: &Job<'_>,
    spec: EndpointSpec,
    existing: &[Endpoint],
) -> anyhow::Result<()> {
    let (target, name) = (job.target(), spec.name.clone());
    let action = format!("copy Nexus endpoint {name}");
    let is_own = |spec: &EndpointSpec| handler_namespace(spec) == Some(job.namespace.as_str());
    let mut specs = existing.iter().filter_map(|e| Some((e, e.spec.as_ref()?)));
    match specs.find(|(_, theirs)| theirs.name == name) {
        Some((_, theirs)) if *theirs == spec => return Ok(()),
        Some((endpoint, theirs)) if is_own(theirs) && is_own(&spec) => {
            let request = UpdateNexusEndpointRequest {
                id: endpoint.id.clone(),
                version: endpoint.version,
                spec: Some(spec),
            };
            target.call(&action, request).await?;
        }
        Some(_) => {
            job.warn(format!(
                "Nexus endpoint {name} differs between the clusters"
            ));
            return Ok(());
        }
        None => {
            if let Some(handler) = handler_namespace(&spec)
                && target.namespace(handler).await?.is_none()
            {
                job.warn(format!(
                    "Nexus endpoint {name} cannot be called in {} until its namespace, {handler}, \
                     is replicated there",
                    target.name
                ));
                return Ok(());
            }
            let request = CreateNexusEndpointRequest { spec: Some(spec) };
            let created = target.call_unless(Code::AlreadyExists, &action, request);
            created.await?;
        }
    }
    job.progress(format!("copied Nexus endpoint {name}"));
    Ok(())
}

fn handler_namespace(spec: &EndpointSpec) -> Option<&str> {
    match spec.target.as_ref()?.variant.as_ref()? {
        Variant::Worker(worker) => Some(&worker.namespace),
        Variant::External(_) => None,
    }
}
