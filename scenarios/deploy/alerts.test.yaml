# For `promtool test rules`. Each case is healthy for five minutes, and lists every alert that fires afterwards.
rule_files: [../../deploy/monitoring/alerts.yaml]
tests:
  - name: all frontends disappear
    interval: 1m
    input_series:
      - &up { series: 'up{job="meridian"}', values: 1x30 }
      - { series: 'meridian_format_level{cluster="west"}', values: 5x30 }
      - { series: 'meridian_format_level{cluster="east"}', values: 4x30 }
      - { series: 'meridian_service_state{cluster="east",service="history"}', values: 1x5 stale }
      - { series: 'meridian_format_level{cluster="older"}', values: 4x30 }
    promql_expr_test:
      - expr: &firing count by (alertname, cluster, service) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="MeridianFrontendMissing",cluster="west"}', value: 1 }
          - { labels: '{alertname="MeridianFrontendMissing",cluster="east"}', value: 1 }

  - name: the only cluster disappears
    interval: 1m
    input_series:
      - { series: 'up{job="meridian"}', values: 1x5 stale }
      - { series: 'meridian_format_level{cluster="west"}', values: 5x5 stale }
      - { series: 'meridian_service_state{cluster="west",service="history"}', values: 1x5 stale }
    promql_expr_test:
      - { expr: *firing, eval_time: 5m, exp_samples: [] }
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="MeridianNoTargets"}', value: 1 }
          - { labels: '{alertname="MeridianClusterMissing",cluster="west"}', value: 1 }

  - name: services fail, and a namespace is not ready
    interval: 1m
    input_series:
      - *up
      - { series: 'meridian_format_level{cluster="east"}', values: 5x30 }
      - { series: 'meridian_service_state{cluster="east",service="history"}', values: 1x30 }
      - { series: 'meridian_service_state{cluster="east",service="worker"}', values: 1x5 4x25 }
      - { series: 'meridian_service_state{cluster="east",service="visibility"}', values: 2x5 4x25 }
      - { series: 'meridian_service_state{cluster="east",service="archival"}', values: 2x5 3x25 }
      - { series: 'meridian_namespace_ready{cluster="east",namespace="orders",standby="west"}', values: 1x5 0x25 }
      - { series: 'service_requests{cluster="east",service_name="frontend"}', values: 0+100x30 }
      - { series: 'service_errors{cluster="east",service_name="frontend"}', values: 0x5 0+20x25 }
    promql_expr_test:
      - { expr: *firing, eval_time: 5m, exp_samples: [] }
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="MeridianServiceDown",cluster="east",service="worker"}', value: 1 }
          - { labels: '{alertname="MeridianVisibilityFailing",cluster="east"}', value: 1 }
          - { labels: '{alertname="MeridianArchivalFailing",cluster="east"}', value: 1 }
          - { labels: '{alertname="MeridianNamespaceNotReady",cluster="east"}', value: 1 }
          - { labels: '{alertname="MeridianCallsFailing",cluster="east"}', value: 1 }

  - name: a limited task queue stays paused
    interval: 1m
    input_series:
      - { series: 'up{job="meridian"}', values: 1x10 }
      - { series: 'meridian_task_queue_slots_paused{cluster="east",namespace="orders",taskqueue="payments"}', values: 0 1 0 0 1x6 }
    promql_expr_test:
      - { expr: *firing, eval_time: 3m, exp_samples: [] }
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="MeridianTaskQueuePaused",cluster="east"}', value: 1 }

  - name: a backup stops advancing
    interval: 1m
    input_series:
      - { series: 'up{job="meridian"}', values: 1x30 }
      - { series: 'meridian_backup_restorable_timestamp_seconds{cluster="east",namespace="orders"}', values: 0+60x10 600x20 }
      - { series: 'meridian_backup_restorable_timestamp_seconds{cluster="east",namespace="billing"}', values: 0+60x30 }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="MeridianBackupBehind",cluster="east"}', value: 1 }

  - name: schedules miss times, one of them in a process that has just started
    interval: 1m
    input_series:
      - { series: 'up{job="meridian"}', values: 1x60 }
      - { series: 'schedule_missed_catchup_window{cluster="east",namespace="orders"}', values: 0x20 2x40 }
      - { series: 'schedule_missed_catchup_window{cluster="west",namespace="orders"}', values: _x20 3x40 }
      - { series: 'schedule_missed_catchup_window{cluster="west",namespace="billing"}', values: 0x60 }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="MeridianScheduledTimesMissed",cluster="east"}', value: 1 }
          - { labels: '{alertname="MeridianScheduledTimesMissed",cluster="west"}', value: 1 }
      - { expr: *firing, eval_time: 50m, exp_samples: [] }

  - name: the witness is lost
    interval: 15s
    input_series:
      - { series: 'up{job="meridian"}', values: 1x120 }
      - { series: 'meridian_witness_unavailable{cluster="east"}', values: 0x40 1x80 }
      - { series: 'meridian_automatic_failover_unarmed_namespaces{cluster="east"}', values: 0x40 3x80 }
    promql_expr_test:
      - { expr: *firing, eval_time: 5m, exp_samples: [] }
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="MeridianWitnessUnavailable",cluster="east"}', value: 1 }
          - { labels: '{alertname="MeridianAutomaticFailoverNotArmed",cluster="east"}', value: 1 }

  - name: the standby of one synchronous namespace stops confirming, and another does not catch up
    interval: 15s
    input_series:
      - { series: 'up{job="meridian"}', values: 1x120 }
      - { series: 'meridian_unconfirmed_calls_total{cluster="west"}', values: 0x40 0+5x80 }
      - { series: 'meridian_namespace_sync_phase{cluster="west",namespace="orders"}', values: 3x120 }
      - { series: 'meridian_namespace_sync_phase{cluster="west",namespace="billing"}', values: 1x120 }
    promql_expr_test:
      - { expr: *firing, eval_time: 5m, exp_samples: [] }
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="MeridianStandbyNotConfirming",cluster="west"}', value: 1 }
          - { labels: '{alertname="MeridianSyncNotGuaranteed",cluster="west"}', value: 1 }
