# Tests the dashboard's "State" panel, which is red at 0, orange at 1 and green at 2. .ci/monitoring writes dashboard.yml.
rule_files: [dashboard.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'millstream_build_info{pipeline="shop"}', values: 1 1 stale 1 }
      - { series: 'millstream_healthy{pipeline="shop"}', values: 1 0 stale 0 }
      - { series: 'millstream_state{pipeline="shop",state="running"}', values: 1 0 stale 1 }
      - { series: 'millstream_state{pipeline="shop",state="waiting"}', values: 0 1 stale }
      - { series: 'millstream_build_info{pipeline="other"}', values: 1x3 }
    promql_expr_test:
      - { expr: panel1A, eval_time: 0m, exp_samples: [{ labels: 'panel1A{pipeline="shop",state="running"}', value: 2 }] }
      - { expr: panel1A, eval_time: 1m, exp_samples: [{ labels: 'panel1A{pipeline="shop",state="waiting"}', value: 1 }] }
      - { expr: panel1A, eval_time: 2m, exp_samples: [{ labels: 'panel1A{pipeline="shop",state="DOWN"}', value: 0 }] }
      - { expr: panel1A, eval_time: 3m, exp_samples: [{ labels: 'panel1A{pipeline="shop",state="running"}', value: 1 }] }
