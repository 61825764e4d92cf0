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

  mover:
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, arch: amd64, target: x86_64-unknown-linux-musl}
          - {runner: ubuntu-24.04-arm, arch: arm64, target: aarch64-unknown-linux-musl}
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the version and the changelog match the tag
        run: |
          grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
          grep -m 1 '^## ' CHANGELOG.md | grep -qF "## ${GITHUB_REF_NAME#v} "
      - run: sudo apt-get update && sudo apt-get install -y musl-tools
      - run: rustup target add ${{ matrix.target }}
      - run: PROFILE=dist scripts/dist mover ${{ matrix.arch }}
      - uses: actions/upload-artifact@v4
        with:
          name: mover-${{ matrix.arch }}
          path: dist/

  archive:
    needs: mover
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, target: x86_64-unknown-linux-musl}
          - {runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-musl}
          - {runner: macos-15, target: x86_64-apple-darwin}
          - {runner: macos-15, target: aarch64-apple-darwin}
          - {runner: windows-2025, target: x86_64-pc-windows-msvc}
          - {runner: windows-11-arm, target: aarch64-pc-windows-msvc}
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          pattern: mover-*
          merge-multiple: true
          path: dist
      - if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install -y musl-tools
      - run: rustup target add ${{ matrix.target }}
      - run: PROFILE=dist scripts/dist archive ${{ matrix.target }}
      - uses: actions/upload-artifact@v4
        with:
          name: archive-${{ matrix.target }}
          path: dist/*.tar.gz

  publish:
    needs: [archive, test]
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
          pattern: archive-*
          merge-multiple: true
          path: dist
      - uses: anchore/sbom-action@v0
        with:
          file: Cargo.lock
          format: spdx-json
          output-file: dist/kubectl-stateful_${{ github.ref_name }}.spdx.json
          upload-artifact: false
          upload-release-assets: false
      - run: scripts/dist manifest
      - uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: dist/SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file dist/notes.md dist/kubectl-stateful_* dist/stateful.yaml dist/SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
