#!/usr/bin/env bash
# `.ci/run style`: the checks that compile nothing, on the files of the current folder.
set -euo pipefail
# shellcheck source=.ci/environment.sh
source .ci/environment.sh
# shellcheck source=.ci/needs.sh
source .ci/needs.sh

check_rustfmt() {
  cargo fmt --all --check && cargo fmt --check --manifest-path scenarios/sdk/Cargo.toml &&
    cargo fmt --check --manifest-path scenarios/sdk/descriptors/Cargo.toml
}
# As a file, which also checks that the scripts still run in that form.
check_links() { "$PYTHON" scenarios/manual/links.py; }
check_ruff() { linted_files '*.py' | xargs -r -d '\n' "$PYTHON" -m ruff check --quiet --no-cache --target-version py314; }
check_shellcheck() { linted_files '*.sh' .ci/run | xargs -d '\n' shellcheck --external-sources; }

check_actionlint() { linted_files '.github/workflows/*' | xargs -r -d '\n' actionlint; }

check_mypy() {
  linted_files '*.py' ':!*/tests/*' ':!*/test_*.py' ':!*_test.py' | xargs -r -d '\n' "$PYTHON" -m mypy \
    --config-file scenarios/pyproject.toml --cache-dir "$CACHE/mypy" --no-error-summary
}

check_gofmt() {
  local diff
  diff=$(linted_files '*.go' | xargs -r -d '\n' gofmt -d 2>&1) && [ -z "$diff" ] && return
  echo "$diff"
  return 1
}

check_tsc() {
  [ -z "$(linted_files '*.ts')" ] || "$PYTHON" -c 'import pathlib, tempfile
from scenarios.trial import workers
with tempfile.TemporaryDirectory() as folder: workers.compile_typescript(pathlib.Path(folder))'
}

check() {
  echo "-- $1"
  "check_$1"
}

need_style_tools
# mypy takes about as long as the other checks together.
for_each_line check <<<mypy &
status=0
printf '%s\n' ruff gofmt tsc links shellcheck actionlint rustfmt | for_each_line check || status=1
wait $! || status=1
[ "$status" -eq 0 ] || exit 1
echo "style passed in $SECONDS s"
