# Unit tests for promtool. The chart has no rules for a standby, so they run only on prometheus-alerts.yml.
rule_files: [alerts.yml]
evaluation_interval: 30s
tests:
  - name: five followers, of which only one stays current
    interval: 30s
    input_series:
      - { series: 'millrace_standby_lag_seconds{instance="current"}', values: 7+0.1x30 }
      - { series: 'millrace_standby_lag_seconds{instance="no backups"}', values: 7+30x30 }
      - { series: 'millrace_standby_lag_seconds{instance="restarted"}', values: 7 8 9 Inf+0x27 }
      - { series: 'millrace_standby_lag_seconds{instance="killed"}', values: 7 8 9x28 }
      - { series: 'millrace_standby_lag_seconds{instance="machine down"}', values: 7 8 9 stale }
    promql_expr_test:
      - { eval_time: 2m, expr: &firing 'count by (alertname, instance) (ALERTS{alertstate="firing"})' }
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="MillraceStandbyBehind", instance="no backups"}', value: 1 }
          - { labels: '{alertname="MillraceStandbyLagUnknown", instance="restarted"}', value: 1 }
          - { labels: '{alertname="MillraceStandbyLagUnknown", instance="killed"}', value: 1 }
          - { labels: '{alertname="MillraceStandbyLagUnknown", instance="machine down"}', value: 1 }
