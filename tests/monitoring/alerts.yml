# For `promtool test rules`: a healthy cluster raises no alert, and each fault raises its own.
rule_files: [../../config/monitoring/quorate-alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x20 0x20}
      - {series: 'quorate_ready{instance="a"}', values: 1x20 0x20}
      - {series: 'quorate_fleet_warning{instance="a", code="wrong-clock"}', values: 0x20 2x20}
      - {series: 'consul_server_isLeader{instance="a"}', values: 1x20 0x20}
      - {series: 'consul_autopilot_failure_tolerance{instance="a"}', values: 1x20 0x20}
      - {series: 'quorate_backup_age_seconds{instance="a"}', values: 60x20 9000x20}
      - {series: 'quorate_backup_interval_seconds{instance="a"}', values: 3600x41}
      - {series: 'consul_raft_state_leader{instance="a"}', values: 1x20 1+1x20}
      - {series: 'consul_raft_commitTime{instance="a", quantile="0.9"}', values: 2x20 300x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - {expr: 'count(count by (alertname) (ALERTS{alertstate="firing"}))', eval_time: 40m, exp_samples: [{value: 8}]}
