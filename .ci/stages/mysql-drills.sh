# shellcheck shell=bash
stage waits 'ten crashes of MySQL, and three failover drills on it'
needs mysql debug

run() {
  printf 'scenarios/%s.toml\n' stores/mysql-killed drills/{switchover-under-load,history-host-killed,active-killed} \
    | for_each_line "$DEBUG_BIN" drill run --short --store mysql --out "$WORK"
}
