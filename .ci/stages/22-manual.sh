# shellcheck shell=bash
stage core 5 'the commands of the tutorial and the runbooks, as printed'
needs postgres debug python shell-tools
overlaps_builds

run() { "$PYTHON" -m unittest discover -s scenarios/manual && MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" scenarios/manual/run.py; }
