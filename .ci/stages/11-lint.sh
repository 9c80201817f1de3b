# shellcheck shell=bash
stage core 3 'formatting, layers, dependencies, rustdoc, links; linters for Python, Go and shell'
needs linters

# Prints the tracked files that match the patterns and are not listed in .ci/unlinted.txt.
new_files() { git ls-files -- "$@" | grep -vxFf .ci/unlinted.txt || true; }

lint_rustfmt() { cargo fmt --all --check && cargo fmt --check --manifest-path scenarios/sdk/Cargo.toml; }
lint_layers() { with_clippy cargo xtask layers; }
lint_deny() { cargo deny --locked check --hide-inclusion-graph bans licenses sources; }
lint_rustdoc() { RUSTDOCFLAGS='-D warnings' cargo doc --workspace --no-deps --locked --keep-going; }
lint_links() { "$PYTHON" scenarios/manual/links.py; }
lint_ruff() { new_files '*.py' | xargs -r "$PYTHON" -m ruff check --no-cache --target-version py311; }
lint_shellcheck() { new_files '*.sh' .ci/run | xargs shellcheck --external-sources; }
lint_runner() { bash .ci/tests/planner.sh && bash .ci/tests/runner.sh && bash .ci/tests/quick.sh && bash .ci/run list; }

# One call for each folder, because scripts in different folders share names such as run.py.
lint_mypy() {
  local files folder status=0
  files=$(new_files '*.py' ':!*/tests/*' ':!*/test_*.py' ':!*_test.py')
  for folder in $(xargs -r dirname <<<"$files" | sort -u); do
    grep -x "$folder/[^/]*" <<<"$files" | MYPYPATH=scenarios/python:scenarios/frozen:scenarios/compat:scenarios/interop:scenarios/upgrade:scenarios/webui:scenarios/visibility:scenarios/manual \
      xargs "$PYTHON" -m mypy --cache-dir "$CACHE/mypy/$folder" --disallow-untyped-defs --follow-imports silent || status=1
  done
  return "$status"
}

lint_gofmt() {
  local diff
  diff=$(new_files '*.go' | xargs -r gofmt -d 2>&1) && [ -z "$diff" ] && return
  echo "$diff"
  return 1
}

# go vet checks whole packages, so its findings in unlinted files are dropped.
lint_govet() {
  local folder output status=0
  for folder in $(new_files '*.go' | xargs -r dirname | sort -u); do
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
  printf '%s\n' rustfmt ruff mypy gofmt govet shellcheck links runner deny layers rustdoc | for_each_line lint
}
