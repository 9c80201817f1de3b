# shellcheck shell=bash
stage computes 'the style checks, go vet, dependencies, layers, and the tests of CI itself'
needs style-tools cargo-deny iproute tests

lint_style() { bash .ci/style.sh; }
lint_layers() { with_clippy cargo xtask layers; }
lint_deny() { cargo deny --locked check --hide-inclusion-graph bans licenses sources; }
lint_runner() { bash .ci/tests/runner.sh && bash .ci/tests/quick.sh; }
# The stage "temporal-vet" and the need "current-etcd" check the rest.
lint_govet() { go_vet '*.go' ':!scenarios/compat/temporal' ':!scenarios/trial/etcd'; }

lint() {
  echo "-- $1"
  "lint_$1"
}

run() {
  printf '%s\n' style govet runner deny layers | for_each_line lint
}
