# Tests millstream against a real Doris FE and BE, started from the quickstart. To try another version, run it from the Actions tab.
name: Real Doris

on:
  push:
    branches: [main]
  workflow_dispatch:
    inputs:
      doris:
        description: The version of the apache/doris images, 2.1.8 or later
        required: true
        default: 4.1.5

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}-${{ inputs.doris }}

jobs:
  doris:
    strategy:
      fail-fast: false
      matrix:
        doris: ${{ fromJSON(inputs.doris && format('["{0}"]', inputs.doris) || '["2.1.9", "3.1.4", "4.0.8", "4.1.5"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      COMPOSE_FILE: packaging/compose/compose.yaml
      DORIS_VERSION: ${{ matrix.doris }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Prepare the host for Doris
        run: |
          sudo sysctl -w vm.max_map_count=2000000
          sudo swapoff -a
          # The images and two builds need the disk space of these preinstalled SDKs.
          sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - name: Start MySQL, Doris and the pipeline
        id: start
        run: docker compose up --build --detach
      - name: Run the self-test
        run: docker compose run --rm --no-deps -T millstream selftest -c millstream.toml --json > selftest.json
      - name: Verify the pipeline
        if: ${{ !cancelled() && steps.start.outcome == 'success' }}
        run: |
          docker compose exec -T mysql mysql -e "INSERT INTO shop.orders (status, total) VALUES ('new', 5)"
          docker compose exec -T millstream millstream wait -c millstream.toml --timeout 5m
          docker compose exec -T millstream millstream verify -c millstream.toml
      # The tests unpack their own MySQL servers from Debian's packages, so they run in a Debian container.
      - name: Run the tests that support a real cluster
        if: ${{ !cancelled() && steps.start.outcome == 'success' }}
        run: |
          export MILLSTREAM_DORIS_PASSWORD=quickstart
          # Older images leave root without a password.
          if docker compose exec -T mysql mysql -h fe -P 9030 -e 'SELECT 1'; then MILLSTREAM_DORIS_PASSWORD=; fi
          docker run --rm --init --network host --env MILLSTREAM_DORIS_PASSWORD \
            --volume "$PWD:/src" --workdir /src --volume "$MAMBA_EXE:/usr/local/bin/micromamba:ro" \
            --env MILLSTREAM_DORIS_FE=http://127.0.0.1:8030 --env CARGO_PROFILE_DEV_DEBUG=0 \
            rust:1.95-bookworm bash -ec 'apt-get update -q; apt-get install -yq --no-install-recommends npm; .ci/long cluster'
      - name: Collect the logs
        if: ${{ !cancelled() }}
        run: docker compose logs --no-color > compose.log
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: doris-${{ matrix.doris }}
          path: |
            selftest.json
            compose.log
