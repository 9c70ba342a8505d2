name: CI

on:
  push:
    branches: [main]
  pull_request:
  # The workflow "Release" runs it for each tag.
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    # The tests unpack MySQL and MariaDB from the machine's own Debian mirror, and .ci/run installs packages as root.
    container:
      image: rust:1.95-bookworm
      options: --init
    timeout-minutes: 180
    env:
      XDG_CACHE_HOME: /tmp/cache
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - uses: actions/cache@v6
        with:
          path: /tmp/cache/millstream-ci
          key: ci-${{ runner.arch }}-${{ hashFiles('Cargo.lock', 'fuzz/Cargo.lock') }}
      - run: rustup component add rustfmt clippy
      - run: .ci/run all

  # A separate job, because it shares no build with the tests.
  instructions:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: .ci/instructions

  # A separate job, because a new advisory can fail it without any change in the repository.
  advisories:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: .ci/licenses "$RUNNER_TEMP/tools" advisories
