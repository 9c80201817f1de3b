# shellcheck shell=bash
stage waits 'the Helm chart on a Kubernetes API server, with its pods as processes'
needs python deploy-packages postgres kubernetes debug

check_chart() { check_deployment "$1" "$DEBUG_BIN"; }

run() { printf '%s\n' chart_values chart_placement chart pair_chart | for_each_line check_chart; }
