# promtool test rules alerts.test.yml. In each test, the pipeline `bad` fires the alert and the others almost do.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'millstream_build_info{pipeline="bad"}', values: 1x10 stale }
      - { series: 'millstream_build_info{pipeline="upgraded",version="1"}', values: 1x10 stale }
      - { series: 'millstream_build_info{pipeline="upgraded",version="2"}', values: _x12 1x30 }
    alert_rule_test:
      - alertname: MillstreamDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: bad, severity: critical }
            exp_annotations: { summary: "No millstream process of bad is reachable" }
  - interval: 1m
    input_series:
      - { series: 'millstream_replication_lag_seconds{pipeline="bad"}', values: 600x30 }
      - { series: 'millstream_replication_lag_seconds{pipeline="burst"}', values: 0x25 600x5 }
      - { series: 'millstream_replication_lag_seconds{pipeline="hourly"}', values: 600x30 }
      - { series: 'millstream_healthy{pipeline="hourly"}', values: 1x30 }
      - { series: 'millstream_source_delay_seconds{pipeline="hourly"}', values: 0x30 }
      - { series: 'millstream_healthy{pipeline="bad"}', values: 1x30 }
      - { series: 'millstream_source_delay_seconds{pipeline="bad"}', values: 600x30 }
    alert_rule_test:
      - alertname: MillstreamLag
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: bad, severity: warning }
            exp_annotations: { summary: "bad is 10m 0s behind its source" }
  - interval: 1m
    input_series:
      - { series: 'millstream_epochs_total{pipeline="bad"}', values: 7x30 }
      - { series: 'millstream_replication_lag_seconds{pipeline="bad"}', values: 0+60x30 }
      - { series: 'millstream_epochs_total{pipeline="idle"}', values: 7x30 }
      - { series: 'millstream_replication_lag_seconds{pipeline="idle"}', values: 0x30 }
      - { series: 'millstream_epochs_total{pipeline="slow"}', values: 7+1x30 }
      - { series: 'millstream_replication_lag_seconds{pipeline="slow"}', values: 900x30 }
      - { series: 'millstream_epochs_total{pipeline="paused"}', values: 7x30 }
      - { series: 'millstream_replication_lag_seconds{pipeline="paused"}', values: 0+60x30 }
      - { series: 'millstream_state{pipeline="paused",state="paused"}', values: 1x30 }
      - { series: 'millstream_state{pipeline="bad",state="paused"}', values: 0x30 }
    alert_rule_test:
      - alertname: MillstreamNothingCommitted
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: bad, severity: critical }
            exp_annotations: { summary: "bad is lagging and is not committing any data" }
  - interval: 1m
    input_series:
      - { series: 'millstream_away_seconds{pipeline="bad",side="doris"}', values: 0+60x30 }
      - { series: 'millstream_away_seconds{pipeline="bad",side="source"}', values: 0x28 60 120 }
    alert_rule_test:
      - alertname: MillstreamServerAway
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: bad, severity: warning, side: doris }
            exp_annotations: { summary: "bad: doris is unavailable" }
  - interval: 1m
    input_series:
      - { series: 'millstream_table_quarantined_targets{pipeline="bad",table="shop.orders"}', values: 1x30 }
      - { series: 'millstream_table_quarantined_targets{pipeline="recovered",table="shop.orders"}', values: 1x20 stale }
    alert_rule_test:
      - alertname: MillstreamTableQuarantined
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: bad, severity: warning, table: shop.orders }
            exp_annotations: { summary: "bad: shop.orders is quarantined" }
  - interval: 1m
    input_series:
      - { series: 'millstream_tables{pipeline="bad",state="refused"}', values: 2x70 }
      - { series: 'millstream_tables{pipeline="well",state="live"}', values: 2x70 }
    alert_rule_test:
      - alertname: MillstreamTableRefused
        eval_time: 70m
        exp_alerts:
          - exp_labels: { pipeline: bad, severity: warning, state: refused }
            exp_annotations: { summary: "bad cannot replicate 2 of the tables that match source.tables" }
  - interval: 1m
    input_series:
      - { series: 'millstream_replication_lag_seconds{pipeline="bad"}', values: 2000x30 }
      - { series: 'millstream_source_log_retention_seconds{pipeline="bad"}', values: 3600x30 }
      - { series: 'millstream_replication_lag_seconds{pipeline="roomy"}', values: 2000x30 }
      - { series: 'millstream_source_log_retention_seconds{pipeline="roomy"}', values: 86400x30 }
      - { series: 'millstream_resume_age_seconds{pipeline="stuck"}', values: 2000x30 }
      - { series: 'millstream_source_log_retention_seconds{pipeline="stuck"}', values: 3600x30 }
    alert_rule_test:
      - alertname: MillstreamLogRetention
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: bad, severity: critical }
            exp_annotations: { summary: "The source may soon purge binlogs that bad still needs" }
          - exp_labels: { pipeline: stuck, severity: critical }
            exp_annotations: { summary: "The source may soon purge binlogs that stuck still needs" }
  - interval: 1m
    input_series:
      - { series: 'millstream_state_disk_free_bytes{pipeline="bad"}', values: 5x30 }
      - { series: 'millstream_state_disk_size_bytes{pipeline="bad"}', values: 100x30 }
      - { series: 'millstream_state_disk_free_bytes{pipeline="roomy"}', values: 11x30 }
      - { series: 'millstream_state_disk_size_bytes{pipeline="roomy"}', values: 100x30 }
      - { series: 'millstream_state_disk_free_bytes{pipeline="no-bulk"}', values: 4000000000x30 }
      - { series: 'millstream_state_disk_size_bytes{pipeline="no-bulk"}', values: 10000000000x30 }
      - { series: 'millstream_state_disk_free_bytes{pipeline="bulk"}', values: 5000000000x30 }
      - { series: 'millstream_state_disk_size_bytes{pipeline="bulk"}', values: 10000000000x30 }
    alert_rule_test:
      - alertname: MillstreamDiskLow
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: bad, severity: warning }
            exp_annotations: { summary: "bad: only 5% of the state directory's disk is free" }
          - exp_labels: { pipeline: no-bulk, severity: warning }
            exp_annotations: { summary: "no-bulk: only 40% of the state directory's disk is free" }
  - interval: 1m
    input_series:
      - { series: 'millstream_table_differing_keys{pipeline="shop",table="shop.orders"}', values: 2x30 }
      - { series: 'millstream_table_differing_keys{pipeline="shop",table="shop.items"}', values: 0x30 }
    alert_rule_test:
      - alertname: MillstreamTableDiffers
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: shop, table: shop.orders, severity: critical }
            exp_annotations: { summary: "shop: shop.orders differs between the source and Doris (keys: 2)" }
  - interval: 1m
    input_series:
      - { series: 'millstream_standbys{pipeline="bad"}', values: 0x30 }
      - { series: 'millstream_owner_silence_seconds{pipeline="bad"}', values: 0+60x30 }
      - { series: 'millstream_standbys{pipeline="well",instance="owner"}', values: 1x30 }
      - { series: 'millstream_owner_silence_seconds{pipeline="well",instance="owner"}', values: 2x30 }
      - { series: 'millstream_standbys{pipeline="well",instance="cut"}', values: 0x30 }
      - { series: 'millstream_owner_silence_seconds{pipeline="well",instance="cut"}', values: 0+60x30 }
      - { series: 'millstream_epochs_total{pipeline="well",instance="cut"}', values: 0x30 }
      - { series: 'millstream_role{pipeline="well",instance="cut",role="waiting"}', values: 1x30 }
    alert_rule_test:
      - alertname: MillstreamNobodyWaiting
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: bad, severity: warning }
            exp_annotations: { summary: "bad has no standby that is ready to take over" }
      - alertname: MillstreamOwnerSilent
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: bad, severity: critical }
            exp_annotations: { summary: "The active process of bad has stopped writing the state, and no standby has taken over" }
      - { alertname: MillstreamNothingCommitted, eval_time: 30m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'millstream_bad_values_total{pipeline="early"}', values: 3x180 }
      - { series: 'millstream_start_time_seconds{pipeline="early"}', values: 0x180 }
      - { series: 'millstream_bad_values_total{pipeline="late"}', values: 0x80 1x100 }
      - { series: 'millstream_start_time_seconds{pipeline="late"}', values: 0x180 }
      - { series: 'millstream_bad_values_total{pipeline="well"}', values: 0x180 }
      - { series: 'millstream_start_time_seconds{pipeline="well"}', values: 0x180 }
    alert_rule_test:
      - alertname: MillstreamBadValues
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: early, severity: warning }
            exp_annotations: { summary: "early wrote NULL for values that Doris cannot store; see the table ms_errors" }
      - alertname: MillstreamBadValues
        eval_time: 90m
        exp_alerts:
          - exp_labels: { pipeline: late, severity: warning }
            exp_annotations: { summary: "late wrote NULL for values that Doris cannot store; see the table ms_errors" }
      - { alertname: MillstreamBadValues, eval_time: 180m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'millstream_problems{pipeline="bad",kind="delayed"}', values: 1x30 }
      - { series: 'millstream_problems{pipeline="brief",kind="delayed"}', values: _x27 1x3 }
      - { series: 'millstream_problems{pipeline="paused",kind="paused"}', values: 1x30 }
      - { series: 'millstream_warnings{pipeline="throttled",kind="throttled"}', values: 1x30 }
    alert_rule_test:
      - alertname: MillstreamUnhealthy
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: bad, kind: delayed, severity: warning }
            exp_annotations: { summary: "bad is not healthy: delayed" }
  - interval: 1m
    input_series:
      - { series: 'millstream_pause_end_time_seconds{pipeline="planned"}', values: 7200x30 }
      - { series: 'millstream_replication_lag_seconds{pipeline="planned"}', values: 600+60x30 }
      - { series: 'millstream_epochs_total{pipeline="planned"}', values: 7x30 }
      - { series: 'millstream_away_seconds{pipeline="planned",side="doris"}', values: 0+60x30 }
      - { series: 'millstream_problems{pipeline="planned",kind="delayed"}', values: 1x30 }
      - { series: 'millstream_source_log_retention_seconds{pipeline="planned"}', values: 3600x30 }
    alert_rule_test:
      - { alertname: MillstreamLag, eval_time: 30m }
      - { alertname: MillstreamNothingCommitted, eval_time: 30m }
      - { alertname: MillstreamServerAway, eval_time: 30m }
      - { alertname: MillstreamUnhealthy, eval_time: 30m }
      - alertname: MillstreamLogRetention
        eval_time: 30m
        exp_alerts:
          - exp_labels: { pipeline: planned, severity: critical }
            exp_annotations: { summary: "The source may soon purge binlogs that planned still needs" }
