# shellcheck shell=bash
stage waits 'archival to files, MinIO and a GCS emulator, with kills and a forced failover'
needs python object-stores temporal-cli debug

run() { MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.archival.run reads kills failover memory; }
