# shellcheck shell=bash
stage heavy 3 'the Helm chart on a Kubernetes API server, with its pods as processes'
needs python iproute postgres kubernetes release
covers deploy/helm cluster/cli/src/pair scenarios/deploy/pair_chart.py scenarios/deploy/chart.py scenarios/deploy/platform-values.yaml scenarios/deploy/kube.py scenarios/deploy/console.py

run() { check_deployment chart "$RELEASE_BIN" && check_deployment pair_chart "$RELEASE_BIN"; }
