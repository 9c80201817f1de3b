name: Install tools
description: Adds to the Rust image what .ci/run does not install by itself. See docs/internals/ci.md.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        apt-get update -qq
        rustup component add clippy rustfmt llvm-tools
        # The runner's user owns the checkout, and the container runs as root.
        git config --global --add safe.directory '*'
    - uses: actions/setup-go@v5
      with:
        go-version: "1.27"
        check-latest: true
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    # Debian 12 has older releases of these.
    - shell: bash
      run: |
        micromamba create --quiet --yes --prefix /opt/languages --channel conda-forge python=3.14 nodejs=26 openjdk=25 maven
        echo /opt/languages/bin >>"$GITHUB_PATH"
