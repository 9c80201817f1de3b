name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    name: ${{ matrix.command }}
    strategy:
      fail-fast: false
      matrix:
        # Each slice includes the base.
        command:
          - style
          - slice simulation
          - slice temporal
          - slice stores
          - slice releases
          - slice deployment
    runs-on: ubuntu-24.04
    container:
      # The Rust release is pinned here, because a newer clippy has new warnings.
      image: rust:1.100.1-bookworm
      # The stages create network and mount namespaces.
      options: --privileged --init
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
      - uses: ./.github/actions/tools
      - run: .ci/run ${{ matrix.command }}
