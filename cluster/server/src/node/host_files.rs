//! Reports which files this host has loaded, for `meridian pair apply` and `meridian pair rotate`.

use std::{collections::BTreeSet, sync::Arc};

use cluster_membership::Membership;
use cluster_runtime::Tasks;
use proto_failover::meridian::failover::v1::{LoadedFile, LoadedFiles};
use replication_failover::HostFilesPublisher;
use tokio::sync::watch;

use super::{context::NodeContext, reload::ConfigInUse};
use crate::config::{FileDigest, NodeConfig};

/// Does nothing without TLS on the frontend, which every generated pair has.
pub(super) fn start(
    config: &NodeConfig,
    config_file: Option<watch::Receiver<ConfigInUse>>,
    settings_file: Option<watch::Receiver<FileDigest>>,
    context: &NodeContext,
    membership: &Membership,
    tasks: &Tasks,
) {
    // The job runs on every host, so any of its roles will do.
    let Some((role, _)) = membership.me().roles.first() else {
        return;
    };
    if config.tls.frontend.is_none() {
        return;
    }
    let certificates = context.certificates.in_use.clone();
    let loaded = move || {
        let mut files = BTreeSet::from_iter(certificates.files());
        files.extend(settings_file.as_ref().map(|file| file.borrow().clone()));
        let files = files.into_iter().map(|file| LoadedFile {
            path: file.path.display().to_string(),
            digest: file.digest,
            ..LoadedFile::default()
        });
        let mut files = Vec::from_iter(files);
        if let Some(in_use) = &config_file {
            let in_use = in_use.borrow().clone();
            files.push(in_use.file);
            files.extend(in_use.values);
        }
        LoadedFiles { files }
    };
    let publisher = HostFilesPublisher {
        store: context.store.record.clone(),
        host: membership.me().id.clone(),
        roster: context.roster(membership),
        loaded: Arc::new(loaded),
    };
    publisher.start(&context.jobs(membership, *role, tasks));
}
