//! Wires backups and copies of namespaces to the frontend and worker roles.

use cluster_jobs::Jobs;
use cluster_rpc::{PUBLIC_MESSAGE_BYTES_MAX, tuned};
use cluster_runtime::Tasks;
use proto_failover_service::meridian::backup::v1::backup_service_server::BackupServiceServer;
use replication_backup::{BackupDeps, Backups};
use tonic::service::RoutesBuilder;

use super::{clients::Clients, context::NodeContext};

impl NodeContext {
    pub(super) fn start_backup_jobs(&self, clients: &Clients, jobs: &Jobs, tasks: &Tasks) {
        replication_backup::start_jobs(&self.backup_deps(clients, tasks), &self.metrics, jobs);
    }

    pub(super) fn mount_backups(
        &self,
        clients: &Clients,
        mount: &mut RoutesBuilder,
        tasks: &Tasks,
    ) {
        let service = BackupServiceServer::new(Backups(self.backup_deps(clients, tasks)));
        mount.add_service(tuned!(service, PUBLIC_MESSAGE_BYTES_MAX));
    }

    fn backup_deps(&self, clients: &Clients, tasks: &Tasks) -> BackupDeps {
        BackupDeps {
            archives: self.archives.clone(),
            registry: self.registry.clone(),
            manager: self.manager.clone(),
            clusters: self.clusters.clone(),
            shards: clients.replication.clone(),
            history: clients.history.clone(),
            store: self.store.clone(),
            audit: self.audit.clone(),
            settings: self.settings.clone(),
            env: self.env.clone(),
            tasks: tasks.child("backups"),
        }
    }
}
