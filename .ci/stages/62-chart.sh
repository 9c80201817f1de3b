# shellcheck shell=bash
stage heavy 2 'the Helm chart on a Kubernetes API server, with its pods as processes'
needs python iproute postgres kubernetes release
covers deploy/helm scenarios/deploy/chart.py scenarios/deploy/kube.py scenarios/deploy/console.py

run() { check_deployment chart "$RELEASE_BIN"; }
