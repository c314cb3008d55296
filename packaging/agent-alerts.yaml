# Alert rules for the registry's servers. They expect one job for each datacenter, which scrapes
# /v1/agent/metrics?format=prometheus on all its servers. The job may have any name.
groups:
  - name: quorate-agent
    rules:
      - alert: QuorateAgentServerDown
        # The second metric marks the targets that are servers, and ends when one goes down.
        expr: up == 0 and on (job, instance) last_over_time(consul_server_isLeader[1d])
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The server {{ $labels.instance }} is unreachable"
      - alert: QuorateAgentNoLeader
        expr: max by (job) (consul_server_isLeader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader: keys and locks cannot change"
      - alert: QuorateAgentServerNotSynced
        expr: max by (job) (consul_autopilot_healthy) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A server of {{ $labels.job }} is down or lagging: do not restart another one"
      - alert: QuorateAgentLeaderFlaps
        expr: sum by (job) (increase(consul_raft_state_leader[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has had more than four new leaders in 15 minutes"
      - alert: QuorateAgentSlowCommits
        expr: rate(consul_raft_commitTime_sum[5m]) / rate(consul_raft_commitTime_count[5m]) > 100
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Commits at {{ $labels.instance }} take more than 100 ms on average"
