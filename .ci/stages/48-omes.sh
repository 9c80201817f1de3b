# shellcheck shell=bash
stage heavy 2 'the omes scenarios, with the Go SDK'
needs release python omes
covers scenarios/compat cluster/core cluster/history cluster/matching

run() {
  MERIDIAN_BIN=$RELEASE_BIN "$PYTHON" scenarios/compat/suites.py --suite go --on meridian --check \
    || fail_with_log "$CACHE/compat/suites/temporalio-omes-in-go/meridian/output" 'an omes scenario failed'
}
