# shellcheck shell=bash
stage heavy 4 'the migration guide, with meridian migrate killed at each step'
needs release python temporal-server faketime
covers docs/guides/migrate-from-temporal.md scenarios/interop cluster/cli cluster/deployments replication namespaces

run() { MERIDIAN_BIN=$RELEASE_BIN with_log "$PYTHON" scenarios/interop/migrate.py --port 18100; }
