# shellcheck shell=bash
stage waits 'the omes scenarios, with the Go SDK'
needs debug python omes

run() {
  MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.compat.suites --suite go --on meridian --check \
    || fail_with_log "$CACHE/compat/suites/temporalio-omes-in-go/meridian/output" 'an omes scenario failed'
}
