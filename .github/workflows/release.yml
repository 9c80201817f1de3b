name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-24.04
    container:
      # The Rust release is pinned here, because a newer clippy has new warnings.
      image: rust:1.100.1-bookworm
      # The stages create network and mount namespaces.
      options: --privileged --init
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/tools
      # The profile is also trained on PostgreSQL.
      - run: apt-get update && apt-get install -y postgresql
      - run: cargo xtask dist
      - run: .ci/run release
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/packages
          if-no-files-found: error
