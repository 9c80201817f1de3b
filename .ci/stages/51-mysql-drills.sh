# shellcheck shell=bash
stage heavy 4 'ten crashes of MySQL, and three failover drills on it'
needs mysql release
covers schema/sql schema/migrations/mysql scenarios/stores

run() {
  printf 'scenarios/%s.toml\n' stores/mysql-killed drills/{switchover-under-load,history-host-killed,active-killed} \
    | for_each_line "$RELEASE_BIN" drill run --short --store mysql --out "$WORK"
}
