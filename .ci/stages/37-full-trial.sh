# shellcheck shell=bash
stage heavy 8 'the application trial with every fault, and with Python, Go and Java workers'
needs postgres debug python
covers scenarios/trial deploy/haproxy cluster/history cluster/matching replication/ndc

run() {
  command -v haproxy >/dev/null || apt_install haproxy
  { command -v mvn && command -v javac; } >/dev/null || apt_install maven default-jdk-headless
  printf '%s\n' python go java | MERIDIAN_BIN=$DEBUG_BIN for_each_line "$PYTHON" scenarios/trial/run.py --sdk
}
