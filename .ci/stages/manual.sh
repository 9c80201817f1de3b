# shellcheck shell=bash
stage waits 'the commands of the tutorial and the runbooks, as printed'
needs postgres debug python shell-tools

run() { "$PYTHON" -m unittest discover -t . -s scenarios/manual && MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.manual.run; }
