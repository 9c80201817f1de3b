# shellcheck shell=bash
stage waits 'ten crashes of MySQL, three failover drills on it, and a move from PostgreSQL'
needs mysql postgres optimised

run() {
  printf 'scenarios/%s.toml\n' stores/mysql-killed drills/{switchover-under-load,history-host-killed,active-killed} \
    | for_each_line "$OPTIMISED_BIN" drill run --short --store mysql --out "$WORK"
  "$OPTIMISED_BIN" drill run --short --out "$WORK" scenarios/stores/postgres-to-mysql.toml
}
