name: Install tools
description: Adds to the Rust image what .ci/run does not install by itself. See docs/internals/ci.md.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        apt-get update -qq
        apt-get install -y -qq python3-venv
        rustup component add clippy rustfmt llvm-tools
        # The runner's user owns the checkout, and the container runs as root.
        git config --global --add safe.directory '*'
    - uses: actions/setup-go@v5
      with:
        go-version: "1.26"
        check-latest: true
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
