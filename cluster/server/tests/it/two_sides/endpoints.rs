//! Nexus endpoints: the registry of one cluster, and how they follow their namespaces.

use namespaces::rules::EndpointChange;
use proto_messages::temporal::api::{
    nexus::v1::{
        Endpoint, EndpointSpec, EndpointTarget,
        endpoint_target::{External, Variant, Worker},
    },
    operatorservice::v1 as operator,
};
use scenarios_sim::test_env::simulate;
use tonic::{Code, Status};

use super::pair::*;
use crate::cluster::{Cluster, register, start, start_with_worker, stop, until};

/// One that leads to a namespace, or to a URL.
fn spec(name: &str, to: &str) -> Option<EndpointSpec> {
    let variant = match to.contains("://") {
        true => Variant::External(External { url: to.into() }),
        false => Variant::Worker(Worker {
            namespace: to.into(),
            task_queue: "q".into(),
        }),
    };
    Some(EndpointSpec {
        name: name.into(),
        description: None,
        target: Some(EndpointTarget {
            variant: Some(variant),
        }),
    })
}

pub async fn create(cluster: &Cluster, name: &str, to: &str) -> Result<Endpoint, Status> {
    let spec = spec(name, to);
    let request = operator::CreateNexusEndpointRequest { spec };
    let made = cluster.operator().create_nexus_endpoint(request).await?;
    Ok(made.into_inner().endpoint.unwrap())
}

async fn lead(cluster: &Cluster, endpoint: &Endpoint, to: &str) -> Result<Endpoint, Status> {
    let request = operator::UpdateNexusEndpointRequest {
        id: endpoint.id.clone(),
        version: endpoint.version,
        spec: spec(&endpoint.spec.as_ref().unwrap().name, to),
    };
    let changed = cluster.operator().update_nexus_endpoint(request).await?;
    Ok(changed.into_inner().endpoint.unwrap())
}

async fn delete(cluster: &Cluster, endpoint: &Endpoint) -> Result<(), Status> {
    let (id, version) = (endpoint.id.clone(), endpoint.version);
    let request = operator::DeleteNexusEndpointRequest { id, version };
    cluster.operator().delete_nexus_endpoint(request).await?;
    Ok(())
}

/// All, or those of a name, in pages of one.
async fn listed(cluster: &Cluster, name: &str) -> Vec<Endpoint> {
    let mut request = operator::ListNexusEndpointsRequest {
        page_size: 1,
        name: name.into(),
        ..Default::default()
    };
    let mut all = Vec::new();
    loop {
        let page = cluster
            .operator()
            .list_nexus_endpoints(request.clone())
            .await;
        let page = page.unwrap().into_inner();
        all.extend(page.endpoints);
        if page.next_page_token.is_empty() {
            return all;
        }
        request.next_page_token = page.next_page_token;
    }
}

async fn comes_to_have(cluster: &Cluster, endpoints: &[&Endpoint]) {
    let mut wanted: Vec<_> = endpoints.iter().copied().cloned().collect();
    wanted.sort_by(|a, b| a.id.cmp(&b.id));
    let what = format!("{} has {wanted:?}", cluster.name);
    until(&what, async || listed(cluster, "").await == wanted).await;
}

fn code<T: std::fmt::Debug>(refused: Result<T, Status>) -> Code {
    refused.unwrap_err().code()
}

#[tokio::test]
async fn frontends_share_one_registry_of_endpoints_which_guards_their_targets() {
    simulate();
    let west = start("west", |config| config.membership.alone = false).await;
    let other = west.another_frontend().await;
    register(&west, "orders", &[]).await;
    register(&west, "bills", &[]).await;
    assert_eq!(
        code(create(&west, "pay", "nowhere").await),
        Code::FailedPrecondition
    );
    let first = match tokio::join!(
        create(&west, "pay", "orders"),
        create(&other, "pay", "bills")
    ) {
        (Ok(made), Err(refused)) | (Err(refused), Ok(made)) => {
            assert_eq!(refused.code(), Code::AlreadyExists);
            made
        }
        both => panic!("{both:?}"),
    };
    assert_eq!((first.version, first.last_modified_time), (1, None));
    assert_eq!(
        first.url_prefix,
        format!("/nexus/endpoints/{}/services", first.id)
    );
    create(&west, "outside", "https://a.example").await.unwrap();

    let second = lead(&other, &first, "orders").await.unwrap();
    assert_eq!(
        (second.version, second.created_time),
        (2, first.created_time)
    );
    assert_eq!(listed(&west, "pay").await, std::slice::from_ref(&second));
    assert_eq!(
        code(lead(&west, &first, "bills").await),
        Code::FailedPrecondition
    );
    assert_eq!(code(delete(&west, &first).await), Code::FailedPrecondition);

    let orders = operator::DeleteNamespaceRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let refused = west.operator().delete_namespace(orders.clone()).await;
    assert_eq!(
        refused.unwrap_err().message(),
        "cannot delete a namespace that is a target of a Nexus endpoint pay"
    );
    let third = lead(&west, &second, "bills").await.unwrap();
    west.operator().delete_namespace(orders).await.unwrap();
    let get = operator::GetNexusEndpointRequest { id: first.id };
    let got = other.operator().get_nexus_endpoint(get.clone()).await;
    assert_eq!(got.unwrap().into_inner().endpoint.as_ref(), Some(&third));
    delete(&west, &third).await.unwrap();
    assert_eq!(
        code(other.operator().get_nexus_endpoint(get).await),
        Code::NotFound
    );

    let log = crate::audit::stored(&west.store).await;
    let deletion = log
        .iter()
        .rfind(|e| e.what == "DeleteNexusEndpoint" && e.ends == 0);
    let before = format!("pay ({}, version 3) to bills/q", third.id);
    assert_eq!(deletion.unwrap().before, before);
    stop([other, west]).await;
}

#[tokio::test]
async fn endpoints_come_with_a_late_cluster_and_follow_changes_on_either_side() {
    simulate();
    let (west, east) = connected().await;
    register(&west, "orders", &[]).await;
    register(&west, "local", &[]).await;
    let pay = create(&west, "pay", "orders").await.unwrap();
    let outside = create(&west, "outside", "https://a.example").await.unwrap();
    west.promote().await;
    west.add_east().await;
    comes_to_have(&east, &[&pay]).await;

    let pay = lead(&west, &pay, "local").await.unwrap();
    comes_to_have(&east, &[]).await;
    let pay = lead(&west, &pay, "orders").await.unwrap();
    comes_to_have(&east, &[&pay]).await;
    let of_standby = create(&east, "refund", "orders").await.unwrap();
    comes_to_have(&west, &[&pay, &outside, &of_standby]).await;

    fail_over(&west, &east, &[]).await;
    let pay = lead(&east, &pay, "orders").await.unwrap();
    assert_eq!(pay.version, 4);
    delete(&east, &of_standby).await.unwrap();
    comes_to_have(&west, &[&pay, &outside]).await;
    comes_to_have(&east, &[&pay]).await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_change_of_target_that_was_broken_off_is_finished_by_the_worker_role() {
    simulate();
    let west = start_with_worker("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    register(&west, "bills", &[]).await;
    let pay = create(&west, "pay", "orders").await.unwrap();

    // The first of its two writes.
    let (registry, store) = (west.node.registry(), &west.store.namespace);
    let stamp = namespaces::rules::Stamp {
        notification_version: store.namespace_version().await.unwrap(),
        ..Default::default()
    };
    let wanted = EndpointChange::Update(1, spec("pay", "bills").unwrap());
    let endpoints = namespaces::rules::Endpoints::of(registry.all(), &"west".into());
    let record = endpoints
        .change(&pay.id, &wanted, stamp)
        .unwrap()
        .namespace
        .to_record();
    let written = store.namespace_update(record, stamp.notification_version, None);
    written.await.unwrap();

    let versions: Vec<_> = listed(&west, "").await.iter().map(|e| e.version).collect();
    assert_eq!(versions, [2]);
    until("it has left", async || {
        let orders = registry.by_name(&"orders".into()).unwrap();
        orders.nexus_endpoints[&pay.id].spec.is_none()
    })
    .await;
    stop([west]).await;
}
