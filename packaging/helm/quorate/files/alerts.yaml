# Alert rules for Prometheus. They expect one job for each ensemble, with "quorate" in its name.
groups:
  - name: quorate
    rules:
      - alert: QuorateServerDown
        expr: up{job=~".*quorate.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
      - alert: QuorateNoLeader
        expr: count by (job) (quorum_size{job=~".*quorate.*"}) unless on (job) synced_followers
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader, and accepts no writes"
      - alert: QuorateVoterNotSynced
        expr: synced_followers{job=~".*quorate.*"} < quorum_size - 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A voter of {{ $labels.job }} is down or lagging: do not restart another one"
      - alert: QuorateDataDiffers
        expr: digest_mismatches_count{job=~".*quorate.*"} > 0
        labels: {severity: critical}
        annotations:
          summary: "The tree of {{ $labels.instance }} differs from that of its ensemble"
      - alert: QuorateSettingsDiffer
        expr: differing_settings_count{job=~".*quorate.*"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has different settings from its peers: mntr lists them"
      - alert: QuorateMemoryAlarm
        expr: alarm_memory{job=~".*quorate.*"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is near its memory budget: delete znodes, or raise the budget"
      - alert: QuorateDiskSpaceLow
        expr: alarm_disk_space{job=~".*quorate.*"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of disk space"
      - alert: QuorateDiskFailure
        expr: alarm_disk_failure{job=~".*quorate.*"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write to its disk"
      - alert: QuorateSlowDisk
        expr: rate(fsynctime_sum{job=~".*quorate.*"}[5m]) / rate(fsynctime_count[5m]) > 100 or alarm_disk_slow{job=~".*quorate.*"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Syncs at {{ $labels.instance }} take more than 100 ms on average, or hang"
      - alert: QuorateFileDescriptorsLow
        expr: open_file_descriptor_count{job=~".*quorate.*"} / max_file_descriptor_count > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 80 % of its file descriptors"
      - alert: QuorateCertificateExpires
        expr: >-
          min by (job, instance) ({__name__=~".+_cert_expiry_timestamp_seconds", job=~".*quorate.*"})
          < time() + 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }}, or its CA, expires within 14 days"
      - alert: QuorateBackupIsOld
        # Only the server that was backed up has the metric, and it may be down.
        expr: >-
          count by (job) (znode_count{job=~".*quorate.*"}) unless on (job)
          last_over_time(last_backup_timestamp_seconds{job=~".*quorate.*"}[2d]) >= time() - 2 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has had no good backup in the last two days"
