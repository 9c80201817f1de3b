# shellcheck shell=bash
# Builds and installs that stages share. Each function is cheap when its result is cached.
# `cost NEED WARM COLD` estimates minutes on two cores: warm with every file of this project changed
# and all third-party code compiled, cold on a new machine.

export DEBUG_BIN="$CACHE/target/debug/meridian"
export RELEASE_BIN="$CACHE/bin/release/meridian"
export ASSERTIONS_BIN="$CACHE/bin/assertions/meridian"
export PYTHON="$CACHE/venv/bin/python"

apt_install() {
  echo "installing $*"
  apt-get -o DPkg::Lock::Timeout=300 update -qq
  DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y -qq "$@" >/dev/null
}

# conda_install PACKAGE VERSION PROGRAM: puts this one program on the PATH.
conda_install() {
  local prefix="$CACHE/tools/$1-$2"
  if [ ! -x "$prefix/bin/$3" ]; then
    command -v micromamba >/dev/null || fail "micromamba is required to install $1 from conda-forge"
    echo "installing $1 $2"
    rm -rf "$prefix"
    micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "$1=$2"
  fi
  mkdir -p "$WORK/bin"
  ln -sf "$prefix/bin/$3" "$WORK/bin/"
  PATH="$WORK/bin:$PATH"
}

pip_install() {
  "$PYTHON" -m pip --version >/dev/null 2>&1 || python3 -m venv --clear "$CACHE/venv"
  "$PYTHON" -m pip install --quiet --disable-pip-version-check "$@"
}

# Clippy's driver lints while it compiles, which saves a separate pass over every crate.
with_clippy() { RUSTC_WORKSPACE_WRAPPER=clippy-driver "$@"; }

# Both optimised builds write target/release/meridian, so each keeps a copy. Their other artefacts coexist.
build_optimised() {
  cargo build --release --locked "${@:2}"
  install -D "$CARGO_TARGET_DIR/release/meridian" "$1"
}

# The test programs and $DEBUG_BIN.
cost debug 7 12
need_debug() { with_clippy cargo test --workspace --locked --no-run 2>&1 | tee "$WORK/build.log" | sed -u '/^ *Executable /d'; }

test_sdk() { with_clippy cargo test --locked --manifest-path scenarios/sdk/Cargo.toml "$@"; }

cost sdk 0 5
need_sdk() { test_sdk --no-run 2>&1 | tee "$WORK/sdk.log"; }

# The two optimised builds start while other stages wait, `assertions` first; the costs are the remainder.
cost release 4 8
need_release() { build_optimised "$RELEASE_BIN"; }

cost assertions 1 4
need_assertions() { build_optimised "$ASSERTIONS_BIN" --config .ci/assertions.toml; }

cost postgres 0 1
need_postgres() { compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || apt_install postgresql; }

cost mysql 0 1
need_mysql() { conda_install mysql-server 8.4.2 mysqld; }

# The core packages start no service.
cost mariadb 0 0
need_mariadb() { [ -x /usr/sbin/mariadbd ] || apt_install --no-install-recommends mariadb-server-core mariadb-client-core; }

# Transaction mode needs PgBouncer 1.21. Debian 12 has 1.18 and conda-forge has none, so this builds
# the source package of Debian 13. It uses its own package lists, and leaves the system's unchanged.
build_pgbouncer() (
  local folder="$WORK/pgbouncer" keys=/usr/share/keyrings/debian-archive-keyring.gpg
  local apt=(apt-get -qq -o "Dir::Etc::SourceList=$folder/sources.list" -o Dir::Etc::SourceParts=-
    -o "Dir::State::Lists=$folder/lists" -o "Dir::Cache=$folder" -o APT::Sandbox::User=root)
  apt_install libevent-dev pkg-config
  mkdir -p "$folder/lists/partial"
  cd "$folder" || exit
  echo "deb-src [signed-by=$keys] http://deb.debian.org/debian trixie main" >sources.list
  "${apt[@]}" update
  "${apt[@]}" source --download-only pgbouncer
  tar --extract --strip-components=1 --file pgbouncer_*.orig.tar.gz
  with_log ./configure --quiet --without-openssl --without-cares CFLAGS=-O0
  with_log make --silent pgbouncer >/dev/null
  install -D pgbouncer "$1"
)

cost pgbouncer 0 1
need_pgbouncer() {
  local program="$CACHE/tools/pgbouncer/pgbouncer"
  "$program" --version >/dev/null 2>&1 || build_pgbouncer "$program"
  # A copy, because the test runs it as a user who cannot enter root's home folder.
  export PGBOUNCER="$WORK/bin/pgbouncer"
  install -D "$program" "$PGBOUNCER"
}

cost systemd 0 0
need_systemd() { command -v systemd-analyze >/dev/null || apt_install --no-install-recommends systemd; }

cost shell-tools 0 0
need_shell_tools() { { command -v curl && command -v jq && command -v pgrep; } >/dev/null || apt_install curl jq procps; }

cost python 0 0
need_python() { pip_install -r scenarios/python/requirements.txt; }

# The cold cost includes `cargo doc` checking the third-party crates.
cost linters 0 3
need_linters() {
  pip_install -r scenarios/console/requirements.txt -r scenarios/deploy/requirements.txt \
    -r scenarios/comparison/requirements.txt ruff==0.17.5 mypy==2.4.1
  conda_install cargo-deny 0.19.0 cargo-deny
  conda_install shellcheck 0.11.0 shellcheck
}

cost temporal-server 0 5
need_temporal_server() { PYTHONPATH=scenarios/compat python3 -c 'import servers; servers.temporal_server()'; }

cost opensearch 0 1
need_opensearch() {
  command -v java >/dev/null || apt_install default-jre-headless
  conda_install opensearch 2.19.1 opensearch
}

cost search-engines 0 2
need_search_engines() {
  local version
  pip_install botocore==1.45.8
  command -v mvn >/dev/null || apt_install maven default-jre-headless
  for version in 2.19.1 3.5.0; do conda_install opensearch "$version" opensearch; done
  for version in 7.17.28 8.15.5; do
    [ -x "$CACHE/tools/elasticsearch-$version/bin/elasticsearch" ] || mvn --quiet dependency:unpack \
      -Dartifact="org.elasticsearch.distribution.integ-test-zip:elasticsearch:$version:zip" \
      -DoutputDirectory="$CACHE/tools" -DmarkersDirectory="$WORK"
  done
}

cost cassandra 0 1
need_cassandra() {
  local version prefix
  pip_install -r scenarios/cassandra/requirements.txt
  command -v mvn >/dev/null || apt_install maven default-jre-headless
  for version in 11 17; do (conda_install openjdk "$version" java); done
  for version in 4.1.10 5.0.9; do
    prefix="$CACHE/tools/cassandra-$version"
    [ ! -d "$prefix/lib" ] || continue
    mvn --quiet --file scenarios/cassandra/pom.xml dependency:copy-dependencies \
      -Dcassandra="$version" -DincludeScope=runtime -DoutputDirectory="$prefix/partial"
    mv "$prefix/partial" "$prefix/lib"
  done
}

# Cassandra's driver selects other features of shared crates, so builds with it have their own folder.
export CASSANDRA_TARGET="$CACHE/target/cassandra"
with_cassandra() { CARGO_TARGET_DIR=$CASSANDRA_TARGET CARGO_PROFILE_DEV_DEBUG=false with_clippy "$@"; }

build_with_cassandra() {
  with_cassandra cargo "$@" --locked 2>&1 | tee "$WORK/build.log"
  if grep -E 'generated [0-9]+ warning' "$WORK/build.log"; then fail 'the build printed warnings'; fi
}

cost cassandra-tests 1 4
need_cassandra_tests() { build_with_cassandra test -p schema-cassandra --features driver --no-run; }

cost cassandra-server 3 6
need_cassandra_server() { build_with_cassandra build --features cassandra; }

cost object-stores 0 1
need_object_stores() {
  pip_install botocore==1.45.8 gcp-storage-emulator==2026.7.19
  conda_install minio-server 2025.01.20 minio
  need_faketime
}

cost faketime 0 0
need_faketime() { compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1' >/dev/null || apt_install libfaketime; }

cost temporal-cli 0 1
need_temporal_cli() { conda_install temporalio-cli 1.7.0 temporal; }

cost browser 0 1
need_browser() {
  { command -v chromium && command -v chromedriver; } >/dev/null || apt_install chromium chromium-driver
  pip_install -r scenarios/console/requirements.txt
}

# scenarios/webui/webui.py builds the Web UI's server itself; only the cost is declared here.
cost webui-server 0 2
need_webui_server() { :; }

cost rust-sdk-tests 0 6
need_rust_sdk_tests() { PYTHONPATH=scenarios/compat python3 -c 'import sdk_core; sdk_core.built()'; }

cost omes 0 2
need_omes() { PYTHONPATH=scenarios/compat python3 -c 'import omes; omes.built()'; }

# build_releases SLICE: builds these releases of scenarios/upgrade/releases.py.
build_releases() { PYTHONPATH=scenarios/upgrade python3 -c "from releases import RELEASES; [r.binary() for r in RELEASES[$1]]"; }

cost last-release 0 6
need_last_release() { build_releases -1:; }

cost older-releases 0 9
need_older_releases() { build_releases :-1; }

cost haproxy 0 0
need_haproxy() { command -v haproxy >/dev/null || apt_install haproxy; }

cost iproute 0 0
need_iproute() { command -v ip >/dev/null || apt_install iproute2; }

# check_deployment SCRIPT BINARY [ARGUMENT...]: runs a script of scenarios/deploy, with loopback only.
check_deployment() {
  WORK=$WORK MERIDIAN_BIN=$2 PYTHONPATH=scenarios/python:scenarios/frozen:scenarios/manual no_proxy='*' \
    unshare --net --mount "$PYTHON" "scenarios/deploy/$1.py" "${@:3}"
}

cost image-tools 0 1
need_image_tools() {
  command -v buildah >/dev/null || apt_install --no-install-recommends buildah
  conda_install docker-compose 5.5.1 docker-compose
}

cost kubernetes 0 1
need_kubernetes() {
  conda_install kubernetes-helm 3.19.0 helm
  conda_install kubernetes-server 1.34.3 kube-apiserver
  need_etcd
}

cost etcd 0 1
need_etcd() {
  conda_install etcd 3.4.16 etcd
  conda_install etcd 3.4.16 etcdctl
}

# The package is only unpacked, because installing it starts a service.
cost prometheus 0 0
need_prometheus() {
  local prefix="$CACHE/tools/prometheus"
  if [ ! -x "$prefix/usr/bin/promtool" ]; then
    mkdir -p "$prefix"
    apt-get -o DPkg::Lock::Timeout=300 update -qq
    (cd "$WORK" && apt-get download -qq prometheus && dpkg -x prometheus_*.deb "$prefix")
  fi
  PATH="$prefix/usr/bin:$PATH"
}

cost telemetry-receivers 0 0
need_telemetry_receivers() {
  local prefix="$CACHE/tools/statsd"
  pip_install -r scenarios/deploy/requirements.txt
  command -v npm >/dev/null || apt_install npm
  [ -x "$prefix/node_modules/.bin/statsd" ] || npm install --silent --omit=optional --prefix "$prefix" statsd@0.9.0
  PATH="$prefix/node_modules/.bin:$PATH"
}
