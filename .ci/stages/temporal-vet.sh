# shellcheck shell=bash
stage computes 'go vet of the programs that import Temporal Server, which takes minutes to compile'
needs temporal-server

run() { go_vet 'scenarios/compat/temporal/*.go'; }
