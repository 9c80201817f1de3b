//! Temporal's settings that a file may have under another name, or that do not take effect.

/// The settings that an earlier release ignored. A file that was valid then must stay valid, so an
/// invalid value of one of these skips its entry instead of failing the file.
pub(super) const ONCE_IGNORED: &[&str] = &[
    "activity.enableCallbacks",
    "activity.longPollTimeout",
    "component.nexusoperations.limit.header.size",
    "component.nexusoperations.limit.operation.name.length",
    "component.nexusoperations.limit.scheduleToCloseTimeout",
    "component.nexusoperations.limit.service.name.length",
    "frontend.disableListVisibilityByFilter",
    "frontend.enableUpdateWorkflowExecution",
    "frontend.enableUpdateWorkflowExecutionAsyncAccepted",
    "frontend.maxBadBinaries",
    "history.archivalProcessorSchedulerWorkerCount",
    "history.defaultActivityRetryPolicy",
    "history.defaultWorkflowRetryPolicy",
    "history.maxTotalUpdates.suggestContinueAsNewThreshold",
    "matching.PollerHistoryTTL",
    "matching.longPollExpirationInterval",
    "matching.wv.VersionDrainageStatusRefreshInterval",
    "nexusoperation.longPollTimeout",
    "system.disallowQuery",
    "system.namespaceMinRetentionGlobal",
    "system.namespaceMinRetentionLocal",
    "worker.historyScannerEnabled",
];

/// Earlier names of Temporal's settings, and their current names.
pub(super) const RENAMED: &[(&str, &str)] = &[(
    "component.callbacks.allowedAddresses",
    "callback.allowedAddresses",
)];

/// Further names that Temporal has for a setting, and Meridian's name. A file can use either.
pub(super) const ALIASES: &[(&str, &str)] = &[
    (
        "system.workflowTimeSkippingEnabled",
        "frontend.WorkflowTimeSkippingEnabled",
    ),
    (
        "system.timeSkippingMaxSkipPerSession",
        "frontend.WorkflowTimeSkippingMaxSkipPerSession",
    ),
    (
        "component.callbacks.request.timeout",
        "callback.request.timeout",
    ),
    (
        "component.callbacks.retryPolicy.initialInterval",
        "callback.retryPolicy.initialInterval",
    ),
    (
        "component.callbacks.retryPolicy.maxInterval",
        "callback.retryPolicy.maxInterval",
    ),
    (
        "nexusoperation.request.timeout",
        "component.nexusoperations.request.timeout",
    ),
    (
        "nexusoperation.callback.endpoint.template",
        "component.nexusoperations.callback.endpoint.template",
    ),
    (
        "nexusoperation.limit.service.name.length",
        "component.nexusoperations.limit.service.name.length",
    ),
    (
        "nexusoperation.limit.operation.name.length",
        "component.nexusoperations.limit.operation.name.length",
    ),
    (
        "nexusoperation.limit.header.size",
        "component.nexusoperations.limit.header.size",
    ),
    (
        "nexusoperation.limit.scheduleToCloseTimeout",
        "component.nexusoperations.limit.scheduleToCloseTimeout",
    ),
    (
        "nexusoperation.limit.operation.concurrencyPerWorkflow.max",
        "component.nexusoperations.limit.operation.concurrency",
    ),
];

/// Settings whose effect a client could observe on Temporal, and what Meridian does whatever their
/// value. Each gets a warning of its own, unlike those that tune Temporal's internals.
pub(super) const FIXED: &[(&str, &str)] = &[
    (
        "component.nexusoperations.disallowedHeaders",
        "only the headers that servers set are disallowed",
    ),
    (
        "nexusoperation.disallowedHeaders",
        "only the headers that servers set are disallowed",
    ),
    (
        "component.nexusoperations.limit.operation.token.length",
        "an operation token has at most 4,096 bytes",
    ),
    (
        "nexusoperation.limit.operation.token.length",
        "an operation token has at most 4,096 bytes",
    ),
    (
        "nexusoperation.retryPolicy",
        "the settings under component.nexusoperations.retryPolicy apply",
    ),
    (
        "frontend.allowDeleteNamespaceIfNexusEndpointTarget",
        "the target of a Nexus endpoint cannot be deleted",
    ),
    (
        "frontend.enableTokenNamespaceEnforcement",
        "a task token must belong to the request's namespace",
    ),
    (
        "frontend.enableBatchOperationsForStandaloneActivities",
        "batch jobs act only on workflows",
    ),
    (
        "frontend.workerVersioningDataAPIs",
        "only Worker Deployments are supported",
    ),
    (
        "frontend.workerVersioningRuleAPIs",
        "only Worker Deployments are supported",
    ),
    (
        "history.allowResetWithPendingChildren",
        "a workflow with pending children can be reset",
    ),
    (
        "history.enableParentClosePolicy",
        "parent close policies always apply",
    ),
    (
        "matching.priorityLevels",
        "the default priority is 3, and the lowest is 10",
    ),
    (
        "system.maxCallbacksPerWorkflow",
        "callback.maxPerExecution applies",
    ),
    (
        "history.businessIDReuseRate",
        "history.workflowIdReuseMinimalInterval limits the reuse of a workflow id",
    ),
    (
        "system.enableDeploymentVersions",
        "Worker Deployments are enabled",
    ),
    (
        "limit.workerBuildIdSize",
        "a build id has no limit of its own",
    ),
    (
        "activity.startDelayEnabled",
        "a standalone activity can have a start delay",
    ),
    (
        "system.transactionSizeLimit",
        "the limits on payloads and on a history's size apply",
    ),
    (
        "system.historyArchivalState",
        "the archival section of the static configuration applies",
    ),
    (
        "system.visibilityArchivalState",
        "the archival section of the static configuration applies",
    ),
    (
        "system.enableReadFromHistoryArchival",
        "the archival section of the static configuration applies",
    ),
    (
        "system.enableReadFromVisibilityArchival",
        "the archival section of the static configuration applies",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_each_fixed_behaviour() {
        let page = include_str!("../../../../docs/reference/compatibility.md");
        for (key, behaviour) in FIXED {
            assert!(page.contains(&format!("`{key}`")), "{key}");
            let notes = super::super::check_settings(&format!("{key}: [{{ value: 1 }}]"));
            assert_eq!(
                notes.unwrap(),
                [format!("{key} has no effect: {behaviour}")]
            );
        }
    }
}
