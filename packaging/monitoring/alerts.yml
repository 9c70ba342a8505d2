# Prometheus alert rules. docs/on-call.md explains how to respond to each alert.
# During `millstream pause --for`, a lag or an outage raises none.
groups:
  - name: millstream
    rules:
      - alert: MillstreamDown
        expr: max by (pipeline) (last_over_time(millstream_build_info[1d])) unless max by (pipeline) (millstream_build_info)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "No millstream process of {{ $labels.pipeline }} is reachable"
      - alert: MillstreamUnhealthy
        # Every problem of `status` that has no alert of its own, except a pause.
        expr: >-
          millstream_problems{kind!~"paused|unavailable|quarantined|refused|differs"} > 0
          unless (millstream_problems{kind=~"stalled|unproven|delayed"} and on (pipeline) millstream_pause_end_time_seconds)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.pipeline }} is not healthy: {{ $labels.kind }}"
      - alert: MillstreamLag
        # A lag that long flush intervals cause is healthy. The delay of a source that is a replica is not judged.
        expr: >-
          millstream_replication_lag_seconds > 300
          unless (millstream_healthy == 1 and millstream_source_delay_seconds <= 300)
          unless on (pipeline) millstream_pause_end_time_seconds
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.pipeline }} is {{ $value | humanizeDuration }} behind its source"
      - alert: MillstreamNothingCommitted
        # An idle source also commits nothing, but has no lag.
        expr: >-
          increase(millstream_epochs_total[15m]) == 0
          unless millstream_replication_lag_seconds < 60
          unless millstream_healthy == 1
          unless ignoring (state) millstream_state{state="paused"} == 1
          unless on (pipeline) millstream_pause_end_time_seconds
          unless ignoring (role) millstream_role{role="waiting"} == 1
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.pipeline }} is lagging and is not committing any data"
      - alert: MillstreamServerAway
        expr: millstream_away_seconds > 300 unless on (pipeline) millstream_pause_end_time_seconds
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.pipeline }}: {{ $labels.side }} is unavailable"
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
          summary: "{{ $labels.pipeline }} cannot replicate {{ $value }} of the tables that match source.tables"
      - alert: MillstreamTableDiffers
        expr: millstream_table_differing_keys > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.pipeline }}: {{ $labels.table }} differs between the source and Doris (keys: {{ $value }})"
      - alert: MillstreamBadValues
        # increase() misses the values that a process wrote before its first scrape.
        expr: >-
          increase(millstream_bad_values_total[1h]) > 0
          or (millstream_bad_values_total > 0 and time() - millstream_start_time_seconds < 3600)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.pipeline }} wrote NULL for values that Doris cannot store; see the table ms_errors"
      - alert: MillstreamLogRetention
        expr: >-
          (millstream_replication_lag_seconds > 60) > millstream_source_log_retention_seconds / 2
          or (millstream_resume_age_seconds > 60) > millstream_source_log_retention_seconds / 2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The source may soon purge binlogs that {{ $labels.pipeline }} still needs"
      - alert: MillstreamDiskLow
        # Bulk loads need 16 times sink.flush.bulk_bytes, by default 4 GiB. A disk of up to 8 GiB is not expected to have that.
        expr: >-
          millstream_state_disk_free_bytes / millstream_state_disk_size_bytes < 0.1
          or (millstream_state_disk_free_bytes < 4 * 2^30) / (millstream_state_disk_size_bytes > 8 * 2^30)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.pipeline }}: only {{ $value | humanizePercentage }} of the state directory's disk is free"
      - alert: MillstreamNobodyWaiting
        # Only a pipeline with state.url has this metric.
        expr: max by (pipeline) (millstream_standbys) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.pipeline }} has no standby that is ready to take over"
      - alert: MillstreamOwnerSilent
        expr: min by (pipeline) (millstream_owner_silence_seconds) > 120
        labels: { severity: critical }
        annotations:
          summary: "The active process of {{ $labels.pipeline }} has stopped writing the state, and no standby has taken over"
