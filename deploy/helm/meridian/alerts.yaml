# Prometheus alert rules. Set the two 30-second thresholds to your recovery point objective.
groups:
  - name: meridian
    rules:
      - alert: MeridianProcessDown
        expr: up{job="meridian"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Prometheus cannot reach {{ $labels.instance }}.
          runbook_url: docs/guides/monitoring.md#health

      # A removed pod has no scrape target, so the next three rules look for series that are missing.
      - alert: MeridianNoTargets
        expr: absent(up{job="meridian"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Prometheus has no Meridian process to scrape.
          runbook_url: docs/guides/monitoring.md#missing-services

      - alert: MeridianClusterMissing
        expr: group by (cluster) (max_over_time(meridian_format_level[1d])) unless group by (cluster) (meridian_format_level)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No process of cluster {{ $labels.cluster }} reports metrics.
          runbook_url: docs/guides/monitoring.md#missing-services

      # Only frontends report service states. Below format level 5, they may be too old to do so.
      - alert: MeridianFrontendMissing
        expr: |
          group by (cluster) (
            meridian_format_level >= 5
            or meridian_format_level and on (cluster) max_over_time(meridian_service_state{service="history"}[1d])
          )
          unless group by (cluster) (meridian_service_state{service="history"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Cluster {{ $labels.cluster }} has no frontend.
          runbook_url: docs/guides/monitoring.md#missing-services

      - alert: MeridianServiceDown
        expr: min by (cluster, service) (meridian_service_state{service!~"visibility|archival"}) == 4
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No {{ $labels.service }} host of cluster {{ $labels.cluster }} works.
          runbook_url: docs/guides/monitoring.md#service-states

      - alert: MeridianVisibilityFailing
        expr: max by (cluster) (meridian_service_state{service="visibility"}) >= 3
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Visibility fails in cluster {{ $labels.cluster }}, so workflow lists may fail or be out of date.
          runbook_url: docs/guides/monitoring.md#service-states

      - alert: MeridianArchivalFailing
        expr: max by (cluster) (meridian_service_state{service="archival"}) >= 3
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} fails to archive closed runs.
          runbook_url: docs/guides/archival.md

      - alert: MeridianTaskQueuePaused
        expr: max by (cluster, namespace, taskqueue) (meridian_task_queue_slots_paused) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Task queue {{ $labels.taskqueue }} of {{ $labels.namespace }} dispatches nothing, because its slots in use are unknown.
          runbook_url: docs/guides/limit-concurrency.md#see-the-slots

      - alert: MeridianBackupBehind
        expr: time() - max by (cluster, namespace) (meridian_backup_restorable_timestamp_seconds) > 120
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: In cluster {{ $labels.cluster }}, the backup of {{ $labels.namespace }} cannot restore the last two minutes.
          runbook_url: docs/guides/back-up-a-namespace.md#monitor-the-backup

      - alert: MeridianScheduledTimesMissed
        # A process that starts after an outage exports its first misses without an earlier 0.
        expr: |
          sum by (cluster, namespace) (
            increase(schedule_missed_catchup_window[15m]) > 0
            or (schedule_missed_catchup_window > 0 unless schedule_missed_catchup_window offset 15m)
          )
        labels: { severity: warning }
        annotations:
          summary: In cluster {{ $labels.cluster }}, schedules of {{ $labels.namespace }} have missed scheduled times.
          runbook_url: docs/guides/monitoring.md#missed-scheduled-times

      - alert: MeridianCallsFailing
        expr: |
          sum by (cluster) (rate(service_errors{service_name="frontend"}[5m]))
          / sum by (cluster) (rate(service_requests{service_name="frontend"}[5m])) > 0.1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: In cluster {{ $labels.cluster }}, {{ $value | humanizePercentage }} of the calls fail with a server error.
          runbook_url: docs/guides/monitoring.md#service-states

      - alert: MeridianNamespaceNotReady
        expr: min by (cluster, namespace, standby) (meridian_namespace_ready) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Namespace {{ $labels.namespace }} is not ready to fail over to {{ $labels.standby }}.
          runbook_url: docs/reference/failover.md#preflight

      - alert: MeridianPeerDown
        expr: sum by (cluster, remote_cluster) (meridian_replication_streams_open) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Cluster {{ $labels.cluster }} has no replication stream from {{ $labels.remote_cluster }}.
          runbook_url: docs/runbooks/replication-lag.md

      - alert: MeridianReplicationLag
        expr: max by (cluster, remote_cluster) (meridian_replication_lag_seconds) > 30
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.remote_cluster }} is {{ $value | humanizeDuration }} behind {{ $labels.cluster }}.
          runbook_url: docs/runbooks/replication-lag.md

      - alert: MeridianDataAtRisk
        expr: max by (cluster, namespace) (meridian_namespace_loss_window_seconds) > 30
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: A forced failover of {{ $labels.namespace }} to {{ $labels.cluster }} may lose {{ $value | humanizeDuration }} of writes.
          runbook_url: docs/runbooks/forced-failover.md

      - alert: MeridianDataAtRiskUnknown
        expr: min by (cluster, namespace) (meridian_namespace_loss_window_seconds) < 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} has no loss window for {{ $labels.namespace }}.
          runbook_url: docs/reference/failover.md#loss-window

      - alert: MeridianStandbyNotConfirming
        expr: sum by (cluster) (rate(meridian_unconfirmed_calls_total[1m])) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Calls to a synchronous namespace fail in cluster {{ $labels.cluster }}, because its standby does not confirm writes.
          runbook_url: docs/runbooks/standby-down.md

      - alert: MeridianSyncNotGuaranteed
        expr: max by (cluster, namespace) (meridian_namespace_sync_phase) < 3
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The standby of the synchronous namespace {{ $labels.namespace }} has not caught up with {{ $labels.cluster }}.
          runbook_url: docs/concepts/synchronous-replication.md#phases

      - alert: MeridianWitnessUnavailable
        expr: max by (cluster) (meridian_witness_unavailable) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} cannot use the witness, so it can neither take over nor continue alone.
          runbook_url: docs/guides/automatic-failover.md#without-the-witness

      - alert: MeridianAutomaticFailoverNotArmed
        expr: max by (cluster) (meridian_automatic_failover_unarmed_namespaces) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} has namespaces whose standby would not take over automatically.
          runbook_url: docs/guides/automatic-failover.md#watch-it

      - alert: MeridianReplicationBacklog
        expr: max by (cluster) (meridian_replication_kept_ratio) > 0.5
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Cluster {{ $labels.cluster }} is approaching the limit at which it drops replication tasks.
          runbook_url: docs/runbooks/replication-lag.md

      - alert: MeridianReplicaIncomplete
        expr: max by (cluster, remote_cluster) (meridian_resync_incomplete_namespaces > 0 or meridian_replication_streams_needing_resync > 0)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.remote_cluster }} is missing runs of {{ $labels.cluster }}.
          runbook_url: docs/guides/add-replica.md

      - alert: MeridianDeadLetters
        expr: max by (cluster, queue) (meridian_dead_letters) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} has tasks in the dead-letter queue {{ $labels.queue }}.
          runbook_url: docs/runbooks/dead-letters.md

      - alert: MeridianReplicasDiffer
        expr: sum by (cluster, remote_cluster) (meridian_verification_differing_runs) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: Runs differ between {{ $labels.cluster }} and {{ $labels.remote_cluster }}.
          runbook_url: docs/guides/verify.md

      - alert: MeridianDamagedRuns
        expr: sum by (cluster) (increase(meridian_scrub_damaged_runs_total[1h]) or increase(meridian_replication_history_mismatches_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} found damaged or diverged runs.
          runbook_url: docs/guides/verify.md

      - alert: MeridianVerificationStale
        expr: max by (cluster, remote_cluster) (meridian_verification_age_seconds) > 120
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} has not verified {{ $labels.remote_cluster }} recently.
          runbook_url: docs/guides/verify.md

      - alert: MeridianTwoActiveClusters
        expr: sum by (namespace) (max by (cluster, namespace) (meridian_namespace_active and meridian_namespace_failover_version > 0)) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Namespace {{ $labels.namespace }} is active in several clusters.
          runbook_url: docs/runbooks/rejoin.md

      - alert: MeridianWritesPaused
        expr: max by (cluster, namespace) (meridian_namespace_handover) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Writes to {{ $labels.namespace }} are paused in {{ $labels.cluster }}.
          runbook_url: docs/runbooks/switchover.md

      - alert: MeridianDatabaseRollback
        expr: max by (cluster) (meridian_database_rollback_pending) == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Cluster {{ $labels.cluster }} has not recovered from a database rollback.
          runbook_url: docs/runbooks/restored-database.md

      - alert: MeridianDatabaseErrors
        expr: sum by (cluster) (rate(persistence_errors[2m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Database calls fail in {{ $labels.cluster }}.
          runbook_url: docs/guides/deploy.md#database-failover

      - alert: MeridianOverloaded
        expr: min by (cluster) (meridian_admitted_share) < 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Cluster {{ $labels.cluster }} is shedding load.
          runbook_url: docs/runbooks/overload.md

      - alert: MeridianCertificateExpiring
        expr: min by (cluster, file) (meridian_certificate_seconds_left) < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Certificate {{ $labels.file }} in {{ $labels.cluster }} expires within two weeks.
          runbook_url: docs/guides/security.md#certificates

      - alert: MeridianWitnessCertificateExpiring
        expr: min by (cluster, member) (meridian_witness_certificate_seconds_left) < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The certificate of the witness at {{ $labels.member }} expires within two weeks.
          runbook_url: docs/guides/security.md#certificates

      - alert: MeridianGatewayDisconnected
        expr: meridian_gateway_cluster_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Gateway {{ $labels.instance }} cannot use {{ $labels.address }}, and could not follow a failover to it.
          runbook_url: docs/guides/gateway.md#monitor-it

      - alert: MeridianGatewayNameConflict
        expr: meridian_gateway_name_conflicts > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The clusters of gateway {{ $labels.instance }} use one name for different namespaces, and only one of them gets its calls.
          runbook_url: docs/guides/gateway.md#two-namespaces-with-one-name

      - alert: MeridianGatewayCertificateExpiring
        expr: min by (instance) (meridian_gateway_certificate_seconds_left) < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A certificate of gateway {{ $labels.instance }} expires within two weeks.
          runbook_url: docs/guides/gateway.md#secure-it
