# shellcheck shell=bash
stage heavy 2 'dashboard queries and alerts on a real Prometheus'
needs python iproute prometheus release
covers deploy/monitoring deploy/helm/meridian/alerts.yaml scenarios/deploy/monitoring.py scenarios/deploy/alerts.test.yaml

run() { check_deployment monitoring "$RELEASE_BIN"; }
