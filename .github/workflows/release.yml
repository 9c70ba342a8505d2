# Publishes a release for a tag. CONTRIBUTING.md describes the steps and the repository's settings.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
      # buildah creates namespaces and mounts.
      options: --init --privileged
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Let root use the checkout, which another user owns
        run: git config --global --add safe.directory '*'
      - run: .ci/release notes "$GITHUB_REF_NAME"
      - run: rustup target add aarch64-unknown-linux-gnu
      - run: .ci/package
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: target/dist
          if-no-files-found: error

  # Replicates with the files that will be published.
  replicate:
    needs: build
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
      # The tests start systemd and mount the image.
      options: --init --privileged
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: target/dist
      - name: Let root use the checkout, which another user owns
        run: git config --global --add safe.directory '*'
      - run: .ci/long install
        env:
          MILLSTREAM_DIST: target/dist

  # A separate job, so that the build scripts of dependencies cannot reach a token with write access.
  publish:
    needs: [ci, replicate]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: target/dist
      # The image comes first, because a push can be repeated if this job fails.
      - run: .ci/release image "$GITHUB_REF_NAME" "$IMAGE_NAME"
        if: vars.IMAGE_NAME != ''
        env:
          IMAGE_NAME: ${{ vars.IMAGE_NAME }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      - run: .ci/release github "$GITHUB_REF_NAME"
