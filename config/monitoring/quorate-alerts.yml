# Prometheus's alerts for one cluster, whose servers are scraped as the job `quorate`. See docs/monitoring.md.
groups:
  - name: quorate
    rules:
      - alert: QuorateAgentDown
        expr: up{job="quorate"} == 0
        for: 1m
      - alert: QuorateAgentNotReady
        expr: quorate_ready == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} does not serve; `quorate info -why` there says why"
      - alert: QuorateWarning  # of any agent, such as an expiring certificate or a nearly full disk
        expr: max without (instance) (quorate_fleet_warning) > 0
        for: 10m
        annotations:
          summary: "{{ $labels.code }} on {{ $value }} agents; `quorate status` says more"
      - alert: QuorateNoLeader
        expr: absent(consul_server_isLeader == 1)
        for: 30s
      - alert: QuorateNoFailureTolerance  # one more failed server stops all writes
        expr: consul_autopilot_failure_tolerance < 1
        for: 5m
      - alert: QuorateBackupIsOld
        expr: quorate_backup_age_seconds > 2 * quorate_backup_interval_seconds
        for: 5m
      - alert: QuorateFrequentElections
        expr: sum(increase(consul_raft_state_leader[15m])) > 3
      - alert: QuorateSlowCommits  # in milliseconds; usually a slow disk
        expr: consul_raft_commitTime{quantile="0.9"} > 200
        for: 10m
