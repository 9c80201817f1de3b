# shellcheck shell=bash
stage computes 'the drills catch every deliberate defect'
needs optimised

run() { "$OPTIMISED_BIN" drill mutants --out "$WORK"; }
