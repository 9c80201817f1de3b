# shellcheck shell=bash
stage heavy 1 'the drills catch every deliberate defect'
needs assertions
covers scenarios/src scenarios/sim scenarios/load scenarios/simulated

run() { "$ASSERTIONS_BIN" drill mutants --out "$WORK"; }
