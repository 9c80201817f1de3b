//! Returns the copies of runs that repairs replaced in this cluster.

use std::sync::Arc;

use cluster_rpc::{guard::not_for_clusters, status};
use namespaces::Namespace;
use proto_replication::meridian::replication::v1::{
    GetReplacedCopyRequest, GetReplacedCopyResponse, ListReplacedCopiesRequest,
    ListReplacedCopiesResponse,
};
use replication_peer::{dlq::unavailable, replaced::PAGE};
use tonic::{Request, Status};

use super::Extension;

impl Extension {
    pub(super) async fn replaced_copies(
        &self,
        request: &Request<ListReplacedCopiesRequest>,
    ) -> Result<ListReplacedCopiesResponse, Status> {
        let ListReplacedCopiesRequest {
            namespace,
            page_token,
        } = request.get_ref();
        let namespace = self
            .for_operator(request, "ListReplacedCopies", namespace)
            .await?;
        let copies = self.0.replaced.list(&namespace, "", page_token).await;
        let copies = copies.map_err(unavailable)?;
        let last = copies.get(PAGE - 1).map(|copy| copy.id.clone());
        Ok(ListReplacedCopiesResponse {
            next_page_token: last.unwrap_or_default(),
            copies,
        })
    }

    pub(super) async fn replaced_copy(
        &self,
        request: &Request<GetReplacedCopyRequest>,
    ) -> Result<GetReplacedCopyResponse, Status> {
        let GetReplacedCopyRequest {
            namespace,
            id,
            part,
        } = request.get_ref();
        let namespace = self
            .for_operator(request, "GetReplacedCopy", namespace)
            .await?;
        let store = &self.0.replaced;
        let Some(copy) = store.get(&namespace, id).await.map_err(unavailable)? else {
            return Err(status::not_found(format!(
                "cluster {} has no replaced copy {id:?} in namespace {}; see `meridian replaced list`",
                self.0.cluster.clusters.current_name(),
                namespace.name
            )));
        };
        let data = store.part(&namespace.id, id, *part).await;
        let data = data.map_err(unavailable)?;
        // A copy of which nothing was readable has no parts.
        if data.is_none() && copy.part_count > 0 {
            return Err(status::not_found(format!(
                "copy {id} has no part {part}; its repair may have stopped before it replaced the run"
            )));
        }
        Ok(GetReplacedCopyResponse {
            copy: Some(copy),
            data: data.unwrap_or_default(),
        })
    }

    /// Counts the namespace's replaced copies, up to one page.
    pub(super) async fn count_replaced(&self, namespace: &Namespace) -> Result<i64, Status> {
        let copies = self.0.replaced.list(namespace, "", "").await;
        Ok(copies.map_err(unavailable)?.len() as i64)
    }

    /// Returns the namespace, unless the caller is another cluster.
    async fn for_operator<T>(
        &self,
        request: &Request<T>,
        rpc: &str,
        name: &str,
    ) -> Result<Arc<Namespace>, Status> {
        if self.access().is_from_other_cluster(request) {
            return Err(not_for_clusters(rpc));
        }
        let namespace = self.access().named(request, name).await?;
        namespace.ok_or_else(|| status::namespace_not_found(name))
    }
}
