# shellcheck shell=bash
stage heavy 2 'the migration guide, as printed'
needs release python temporal-server temporal-cli
covers docs/guides/migrate-from-temporal.md scenarios/interop cluster/cli cluster/deployments replication namespaces

run() { MERIDIAN_BIN=$RELEASE_BIN with_log "$PYTHON" scenarios/interop/migrate.py --port 18100; }
