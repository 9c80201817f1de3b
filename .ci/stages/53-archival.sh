# shellcheck shell=bash
stage heavy 4 'archival to files, MinIO and a GCS emulator, with kills and a forced failover'
needs python object-stores temporal-cli debug
covers cluster/archive cluster/history/src/queue/archival cluster/frontend/src/archive.rs scenarios/archival

run() { MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" scenarios/archival/run.py reads kills failover memory; }
