name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  all:
    uses: ./.github/workflows/suite.yml
    with:
      target: test-all

  core:
    strategy:
      fail-fast: false
      matrix:
        kubernetes: [oldest, newest]
    uses: ./.github/workflows/suite.yml
    with:
      kubernetes: ${{ matrix.kubernetes }}
