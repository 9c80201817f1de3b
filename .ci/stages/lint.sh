# shellcheck shell=bash
stage computes 'the style checks, go vet, dependencies, layers, and the tests of CI itself'
needs style-tools cargo-deny iproute tests

lint_style() { bash .ci/style.sh; }
lint_layers() { with_clippy cargo xtask layers; }
lint_deny() { cargo deny --locked check --hide-inclusion-graph bans licenses sources; }
lint_runner() { bash .ci/tests/runner.sh && bash .ci/tests/quick.sh; }

# go vet checks whole packages, so its findings in unlinted files are dropped.
lint_govet() {
  local folder output status=0
  for folder in $(linted_files '*.go' | xargs -r dirname | sort -u); do
    output=$(go -C "$folder" vet . 2>&1) && continue
    if grep -v '^#' <<<"$output" | sed "s|^\(\./\)\?|$folder/|" | grep -vFf .ci/unlinted.txt; then status=1; fi
  done
  return "$status"
}

lint() {
  echo "-- $1"
  "lint_$1"
}

run() {
  printf '%s\n' style govet runner deny layers | for_each_line lint
}
