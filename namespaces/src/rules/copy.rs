//! Registering a copy of a namespace, and moving it through its stages.

use cluster_deployments::{Caller, Deployments, Editor, Limits, Version};
use proto_ids::{FailoverVersion, FormatLevel, NamespaceId, NamespaceName, Timestamp};
use proto_messages::temporal::api::enums::v1::NamespaceState;
use proto_replication::meridian::replication::v1::CopiedSettings;

use crate::{
    CopyStage, NamespaceCopy,
    error::Refusal,
    namespace::{Archival, Namespace},
    rules::{
        authority::PROTECTED_KEYS,
        change::{Change, Stamp},
        directory::Topology,
        register::check_retention,
        task_queue,
    },
};

/// The copy to be registered.
#[derive(Clone, Debug)]
pub struct NewCopy {
    /// Its id.
    pub id: NamespaceId,
    /// Its name.
    pub name: NamespaceName,
    /// The original's settings.
    pub settings: CopiedSettings,
    /// Its source and purpose.
    pub copy: NamespaceCopy,
    /// The Worker Deployment Version that gets all traffic of its deployment.
    pub current_version: Option<Version>,
}

/// Returns a local namespace with the original's settings.
pub fn register_copy(
    topology: &Topology,
    wanted: NewCopy,
    stamp: Stamp,
) -> Result<Change, Refusal> {
    // An older host would drop the mark, and execute the copy's tasks.
    if topology.format_level(&topology.current) < Some(FormatLevel::V6) {
        return Err(Refusal::Precondition(
            "copying a namespace needs Meridian 0.6.0 or later on every host of the cluster".into(),
        ));
    }
    let mut task_queues = wanted.settings.task_queues.unwrap_or_default();
    let mut namespace = Namespace {
        active_cluster: topology.current.clone(),
        clusters: vec![topology.current.clone()],
        notification_version: stamp.notification_version,
        deployments: std::mem::take(&mut task_queues.deployments).into(),
        task_queues: task_queue::from_message(task_queues),
        workflow_rules: wanted.settings.workflow_rules,
        copy: Some(wanted.copy),
        ..Namespace::default()
    };
    namespace.set_info(wanted.settings.info.unwrap_or_default());
    namespace.set_config(wanted.settings.config.unwrap_or_default());
    namespace.id = wanted.id;
    namespace.name = wanted.name;
    namespace.state = NamespaceState::Registered as i32;
    // A backup is input, so it may have more than `copied_settings` returns.
    namespace.archival = Archival::default();
    (namespace.data).retain(|key, _| !PROTECTED_KEYS.contains(&key.as_str()));
    check_retention(namespace.retention, namespace.is_global, stamp)?;
    if let Some(version) = &wanted.current_version {
        namespace.deployments = with_current_version(&namespace.deployments, version, stamp.now)
            .map_err(|error| Refusal::Precondition(format!("cannot test that build: {error}")))?;
    }
    Ok(Change::of(None, namespace))
}

/// Gives the version every task queue of its deployment, so that their tasks wait for its workers.
fn with_current_version(
    before: &Deployments,
    version: &Version,
    now: Timestamp,
) -> Result<Deployments, cluster_deployments::Error> {
    // The original may have reached a limit, and the copy adds only one version.
    let limits = Limits {
        deployments: usize::MAX,
        versions: usize::MAX,
        task_queues: usize::MAX,
        bytes: usize::MAX,
    };
    let name = &version.deployment_name;
    let deployment = before.get(name)?;
    let mut editor = Editor::new(before, FailoverVersion::default(), now, limits);
    editor.ensure_version(version)?;
    for (task_queue, kind) in deployment.versions().flat_map(|it| it.task_queues()) {
        editor.register(version, task_queue, kind)?;
    }
    let caller = Caller {
        identity: &deployment.info().manager_identity,
        conflict_token: &[],
    };
    editor.set_ramp(name, "", 0.0, caller)?;
    editor.set_current(name, &version.build_id, caller)?;
    Ok(editor.finish())
}

/// Moves a copy to `stage`. Returns `None` if it has reached that stage already.
pub fn advance_copy(
    before: &Namespace,
    stage: CopyStage,
    stamp: Stamp,
) -> Result<Option<Change>, Refusal> {
    let refuse = |cause: &str| Refusal::Precondition(format!("namespace {} {cause}", before.name));
    let copy = before.copy.as_ref();
    let copy = copy.ok_or_else(|| refuse("was not created by a restore"))?;
    if stage <= copy.stage {
        return Ok(None);
    }
    if before.is_deleted() {
        return Err(refuse("has been deleted"));
    }
    if stage == CopyStage::Resumed && before.is_rehearsal() {
        return Err(refuse("belongs to a rehearsal, and cannot be resumed"));
    }
    if stage == CopyStage::Resumed && before.is_filling() {
        return Err(refuse(
            "does not have all its runs, because its restore is running or has failed; repeat \
             `meridian namespace restore` to finish it",
        ));
    }
    let after = Namespace {
        copy: Some(NamespaceCopy {
            stage,
            ..copy.clone()
        }),
        notification_version: stamp.notification_version,
        ..before.clone()
    };
    Ok(Some(Change::of(Some(before), after)))
}

/// The stage is not replicated, so another cluster would execute the tasks of a paused copy.
pub(super) fn check_promotion(namespace: &Namespace) -> Result<(), Refusal> {
    if namespace.is_inert_copy() {
        return Err(Refusal::Precondition(format!(
            "namespace {} is a copy that has not been resumed; run `meridian namespace resume` \
             before you replicate it",
            namespace.name
        )));
    }
    Ok(())
}
