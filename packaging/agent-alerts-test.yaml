# For `promtool test rules`: three servers are healthy for an hour. Then c is down, and a has slow
# commits and wins an election every minute. After 100 minutes it no longer leads.
rule_files: [agent-alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - series: up{job="dc1",instance="a"}
        values: 1x120
      - series: up{job="dc1",instance="c"}
        values: 1x60 0x60
      - series: up{job="dc1",instance="client"}
        values: 0x120
      - series: consul_server_isLeader{job="dc1",instance="a"}
        values: 1x100 0x20
      - series: consul_server_isLeader{job="dc1",instance="b"}
        values: 0x120
      - series: consul_server_isLeader{job="dc1",instance="c"}
        values: 0x60
      - series: consul_server_isLeader{job="dc2",instance="z"}
        values: 1x120
      - series: consul_autopilot_healthy{job="dc1",instance="a"}
        values: 1x60 0x60
      - series: consul_autopilot_healthy{job="dc1",instance="b"}
        values: 1x60 0x60
      - series: consul_raft_state_leader{job="dc1",instance="a"}
        values: 1x60 2+1x39 41x20
      - series: consul_raft_commitTime_count{job="dc1",instance="a"}
        values: 0+10x120
      - series: consul_raft_commitTime_sum{job="dc1",instance="a"}
        values: 0+10x60 600+2000x60
    promql_expr_test:
      - expr: ALERTS
        eval_time: 55m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 99m
        exp_samples:
          - {labels: '{alertname="QuorateAgentServerDown"}', value: 1}
          - {labels: '{alertname="QuorateAgentServerNotSynced"}', value: 1}
          - {labels: '{alertname="QuorateAgentLeaderFlaps"}', value: 1}
          - {labels: '{alertname="QuorateAgentSlowCommits"}', value: 1}
      - expr: count by (job) (ALERTS{alertname="QuorateAgentNoLeader", alertstate="firing"})
        eval_time: 115m
        exp_samples: [{labels: '{job="dc1"}', value: 1}]
