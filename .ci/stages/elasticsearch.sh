# shellcheck shell=bash
stage waits 'visibility on Elasticsearch 7 and 8 and OpenSearch 2 and 3'
needs search-engines temporal-cli tests python

on() { MERIDIAN_BIN=$DEBUG_BIN with_clippy "$PYTHON" -m scenarios.visibility.run "$CACHE/tools/$1" "${@:2}"; }

run() {
  on opensearch-2.19.1/libexec/opensearch store move drainage owner restore aws
  on opensearch-3.5.0/libexec/opensearch store
  on elasticsearch-7.17.28 store
  on elasticsearch-8.15.5 store tls
}
