# shellcheck shell=bash
stage alone 'the frozen generated pairs: their unchanged files, a renewal and a takeover'
needs python iproute debug faketime

check_pair() { MERIDIAN_BIN=$DEBUG_BIN no_proxy='*' unshare --net --mount "$PYTHON" -m scenarios.frozen.pair check "$1"; }

run() { basename --multiple cluster/meridian/tests/samples/pairs/format-* | for_each_line check_pair; }
