# For `promtool test rules`: a server is healthy for an hour, then everything goes wrong, and after
# 100 minutes it no longer leads.
rule_files: [quorate/files/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - series: up{job="quorate",instance="a"}
        values: 1x60 0x60
      - series: up{job="other",instance="z"}
        values: 0x120
      - series: znode_count{job="quorate",instance="a"}
        values: 5x120
      - series: quorum_size{job="quorate",instance="a"}
        values: 3x120
      - series: synced_followers{job="quorate",instance="a"}
        values: 2x60 1x40
      - series: digest_mismatches_count{job="quorate",instance="a"}
        values: 0x60 1x60
      - series: differing_settings_count{job="quorate",instance="a"}
        values: 0x60 1x60
      - series: alarm_memory{job="quorate",instance="a"}
        values: 0x60 1x60
      - series: alarm_disk_space{job="quorate",instance="a"}
        values: 0x60 1x60
      - series: alarm_disk_failure{job="quorate",instance="a"}
        values: 0x60 1x60
      - series: fsynctime_count{job="quorate",instance="a"}
        values: 0+10x120
      - series: fsynctime_sum{job="quorate",instance="a"}
        values: 0+10x60 600+2000x60
      - series: open_file_descriptor_count{job="quorate",instance="a"}
        values: 10x60 90x60
      - series: max_file_descriptor_count{job="quorate",instance="a"}
        values: 100x120
      - series: client_cert_expiry_timestamp_seconds{job="quorate",instance="a"}
        values: 1213500x120
      - series: quorum_cert_expiry_timestamp_seconds{job="quorate",instance="a"}
        values: 9000000x120
      - series: last_backup_timestamp_seconds{job="quorate",instance="a"}
        values: -168900x120
    promql_expr_test:
      - expr: ALERTS
        eval_time: 55m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 99m
        exp_samples:
          - {labels: '{alertname="QuorateServerDown"}', value: 1}
          - {labels: '{alertname="QuorateVoterNotSynced"}', value: 1}
          - {labels: '{alertname="QuorateDataDiffers"}', value: 1}
          - {labels: '{alertname="QuorateSettingsDiffer"}', value: 1}
          - {labels: '{alertname="QuorateMemoryAlarm"}', value: 1}
          - {labels: '{alertname="QuorateDiskSpaceLow"}', value: 1}
          - {labels: '{alertname="QuorateDiskFailure"}', value: 1}
          - {labels: '{alertname="QuorateSlowDisk"}', value: 1}
          - {labels: '{alertname="QuorateFileDescriptorsLow"}', value: 1}
          - {labels: '{alertname="QuorateCertificateExpires"}', value: 1}
          - {labels: '{alertname="QuorateBackupIsOld"}', value: 1}
      - expr: count(ALERTS{alertname="QuorateNoLeader", alertstate="firing"})
        eval_time: 115m
        exp_samples: [{labels: "{}", value: 1}]
  # One ensemble has never had a backup. In the other, the server that has one goes down.
  - interval: 1m
    input_series:
      - series: znode_count{job="quorate-never",instance="a"}
        values: 5x60
      - series: znode_count{job="quorate",instance="b"}
        values: 5x60
      - series: last_backup_timestamp_seconds{job="quorate",instance="c"}
        values: -3600x10
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 59m
        exp_samples: [{labels: '{alertname="QuorateBackupIsOld", job="quorate-never"}', value: 1}]
