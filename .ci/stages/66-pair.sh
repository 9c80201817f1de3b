# shellcheck shell=bash
stage heavy 2 'the guide to connecting clusters, from two empty hosts to a live drill'
needs python iproute postgres haproxy release
covers docs/guides/connect-clusters.md cluster/cli/src/pair cluster/cli/src/certificates.rs cluster/cli/src/namespaces/failover/confirm.rs deploy/haproxy scenarios/deploy/guide.py scenarios/deploy/hosts.py

run() { check_deployment guide "$RELEASE_BIN"; }
