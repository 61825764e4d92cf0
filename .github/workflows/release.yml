name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4, 5, 6, 7]
    uses: ./.github/workflows/suite.yml
    with:
      target: test-all
      part: ${{ matrix.part }}
      parts: ${{ strategy.job-total }}

  sbom:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: anchore/sbom-action@e22c389904149dbc22b58101806040fa8d37a610 # v0.24.0
        with:
          file: Cargo.lock
          format: spdx-json
          output-file: sbom.spdx.json
          upload-artifact: false
          upload-release-assets: false
      - uses: actions/upload-artifact@v4
        with:
          name: sbom
          path: sbom.spdx.json

  # Every job can add and replace artifacts of its run. So the jobs with third-party actions end
  # before the builds start, and the patterns below match only the names that the builds upload.
  tag:
    needs: [sbom, test]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the version and the changelog match the tag
        run: |
          grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
          grep -m 1 '^## ' CHANGELOG.md | grep -qE "^## ${GITHUB_REF_NAME#v} - [0-9]{4}-[0-9]{2}-[0-9]{2}$"

  archive:
    needs: tag
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, target: x86_64-unknown-linux-musl}
          - {runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-musl}
          - {runner: macos-15-intel, target: x86_64-apple-darwin}
          - {runner: macos-15, target: aarch64-apple-darwin}
          - {runner: windows-2025, target: x86_64-pc-windows-msvc}
          - {runner: windows-11-arm, target: aarch64-pc-windows-msvc}
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install -y musl-tools
      - name: Install the toolchains of both movers
        run: |
          rustup target add ${{ matrix.target }} x86_64-unknown-linux-musl aarch64-unknown-linux-musl
          pipx install --include-deps cargo-zigbuild
      - run: PROFILE=dist scripts/dist archive ${{ matrix.target }}
      - run: scripts/dist start ${{ matrix.target }}
      - uses: actions/upload-artifact@v4
        with:
          name: archive-${{ matrix.target }}
          path: dist/*.tar.gz

  # The only test with the official images, and a cluster that the tests have not built.
  demo:
    needs: archive
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          name: archive-x86_64-unknown-linux-musl
          path: dist
      - run: mkdir plugin && tar -xzf dist/*.tar.gz -C plugin
      - run: kind create cluster --name release --wait 5m
      - run: PLUGIN_DIRECTORY=$PWD/plugin make demo CONTEXT=kind-release

  publish:
    needs: [archive, demo, sbom, test]
    runs-on: ubuntu-24.04
    permissions:
      contents: write # creates the release
      id-token: write # signs the provenance
      attestations: write # stores it
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          pattern: archive-{x86_64,aarch64}-{unknown-linux-musl,apple-darwin,pc-windows-msvc}
          merge-multiple: true
          path: dist
      # Only one file of this artifact reaches dist/, so it cannot replace an archive.
      - uses: actions/download-artifact@v5
        with:
          name: sbom
          path: ${{ runner.temp }}/sbom
      - run: cp "$RUNNER_TEMP/sbom/sbom.spdx.json" "dist/kubectl-stateful_$GITHUB_REF_NAME.spdx.json"
      - run: scripts/dist manifest
      - uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: dist/SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file dist/notes.md dist/kubectl-stateful_* dist/stateful.yaml dist/SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
