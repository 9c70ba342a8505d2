# Prometheus alert rules. docs/operations.md says what to do about each.
groups:
  - name: millstream
    rules:
      - alert: MillstreamDown
        expr: max by (pipeline) (last_over_time(millstream_build_info[1d])) unless max by (pipeline) (millstream_build_info)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "No engine of {{ $labels.pipeline }} answers"
      - alert: MillstreamLag
        expr: millstream_replication_lag_seconds > 300
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.pipeline }} is {{ $value | humanizeDuration }} behind its source"
      - alert: MillstreamNothingCommitted
        # An idle source commits nothing either, and has no lag.
        expr: >-
          increase(millstream_epochs_total[15m]) == 0
          unless millstream_replication_lag_seconds < 60
          unless ignoring (state) millstream_state{state="paused"} == 1
          unless ignoring (role) millstream_role{role="waiting"} == 1
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.pipeline }} is behind and commits nothing"
      - alert: MillstreamServerAway
        expr: millstream_away_seconds > 300
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.pipeline }}: {{ $labels.side }} is away"
      - alert: MillstreamTableQuarantined
        expr: millstream_table_quarantined_targets > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.pipeline }}: {{ $labels.table }} is quarantined"
      - alert: MillstreamTableRefused
        expr: millstream_tables{state="refused"} > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.pipeline }} does not follow {{ $value }} table(s) that its patterns name"
      - alert: MillstreamTableDiffers
        expr: millstream_table_differing_keys > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.pipeline }}: {{ $value }} key(s) of {{ $labels.table }} differ in Doris"
      - alert: MillstreamLogRetention
        expr: (millstream_replication_lag_seconds > 60) > millstream_source_log_retention_seconds / 2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The source will soon purge logs that {{ $labels.pipeline }} needs"
      - alert: MillstreamDiskLow
        expr: millstream_state_disk_free_bytes / millstream_state_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The state directory of {{ $labels.pipeline }} has {{ $value | humanizePercentage }} of its disk left"
      - alert: MillstreamNobodyWaiting
        # Only a pipeline with state.url has this metric.
        expr: max by (pipeline) (millstream_standbys) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Nobody is waiting to take {{ $labels.pipeline }} over"
      - alert: MillstreamOwnerSilent
        expr: min by (pipeline) (millstream_owner_silence_seconds) > 120
        labels: { severity: critical }
        annotations:
          summary: "The owner of {{ $labels.pipeline }} is silent, and nobody takes over"
