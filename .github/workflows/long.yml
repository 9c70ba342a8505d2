name: Long checks

on:
  schedule:
    - cron: "17 2 * * 1-6"
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        # Older versions every night; the other checks on Sundays and on request.
        check: >-
          ${{ fromJSON(github.event.schedule == '17 2 * * 1-6' && '["older", "older-doris"]' ||
          '["older", "older-doris", "alters", "api", "applications", "cascades", "chaos", "combinations", "fuzz", "hostile",
          "io", "large", "memory", "models", "newest", "pipelines", "recovery", "schema", "servers", "shaping", "shards", "soak",
          "standby", "statements", "verify"]') }}
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
      options: --init
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The check `api` reads the released commits.
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: cargo install --debug --locked cargo-fuzz
        if: matrix.check == 'fuzz'
      - run: .ci/long ${{ matrix.check }}
