# shellcheck shell=bash
# Builds and installs that stages share. Each function is cheap when its result is cached.
# A need runs once in a run, in its own process and with the network. It leaves only files behind.

apt_install() {
  echo "installing $*"
  apt-get -o DPkg::Lock::Timeout=300 update -qq
  DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y -qq "$@" >/dev/null
}

add_to_path() { mkdir -p "$CACHE/programs" && ln -sf "$@" "$CACHE/programs/"; }

# conda_unpack PACKAGE VERSION PROGRAM: installs the package in $CACHE/tools, unless the program is there.
conda_unpack() {
  local prefix="$CACHE/tools/$1-$2"
  if [ ! -x "$prefix/bin/$3" ]; then
    command -v micromamba >/dev/null || fail "micromamba is required to install $1 from conda-forge"
    echo "installing $1 $2"
    rm -rf "$prefix"
    micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "$1=$2"
  fi
}

# conda_install PACKAGE VERSION PROGRAM: also puts this one program on the PATH.
conda_install() {
  conda_unpack "$@"
  add_to_path "$CACHE/tools/$1-$2/bin/$3"
}

pip_install() {
  if ! "$PYTHON" -m pip --version >/dev/null 2>&1; then
    echo 'creating a Python environment, and installing packages in it'
    python3 -m venv --clear "$CACHE/venv"
  fi
  "$PYTHON" -m pip install --quiet --disable-pip-version-check "$@"
}

# $DEBUG_BIN
need_debug() { with_clippy cargo build --locked; }

# The test programs, xtask and $DEBUG_BIN. `cargo metadata` also reads the crates of other platforms.
need_tests() {
  local binary
  cargo fetch --locked --quiet
  need_debug
  binary=$(stat --format=%i "$DEBUG_BIN")
  with_clippy cargo test --workspace --locked --no-run 2>&1 | sed -u '/^ *Executable /d'
  [ "$(stat --format=%i "$DEBUG_BIN")" = "$binary" ] || fail 'the tests do not share the build of cargo run'
}

# seed_target FOLDER: starts another target folder with the libraries that the main one has built.
# A build in the main folder would replace $DEBUG_BIN, and lock out the stages that call cargo.
seed_target() {
  [ ! -d "$1/debug" ] && [ -d "$CARGO_TARGET_DIR/debug/build" ] || return 0
  rm -rf "$1/partial"
  mkdir -p "$1/partial"
  # Leaves out the linked programs, which are large. The POSIX format keeps the exact times that cargo compares.
  (cd "$CARGO_TARGET_DIR/debug" && find build -type f -executable -size +20M ! -name '*.*' ! -name 'build?script*' |
    tar --create --format=posix --exclude-from=- build) | tar --extract --directory "$1/partial"
  mv "$1/partial" "$1/debug"
}

# $OPTIMISED_BIN, which has assertions and mutants.
need_optimised() { cargo build --locked --profile simulation; }

# $INSTALLED_BIN, from `cargo install --git`. It runs outside the checkout, so that .cargo/config.toml
# does not apply. `--debug` saves the optimisation, which the stages that need `optimised` cover.
# Like the builds that users get, and unlike the others here, it has no debug assertions.
need_installed() {
  local url="file://$PWD" commit
  commit=$(git rev-parse HEAD)
  (cd "$WORK" && CARGO_TARGET_DIR="$CACHE/install-target" CARGO_PROFILE_DEV_DEBUG=false \
    CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false CARGO_PROFILE_DEV_OVERFLOW_CHECKS=false \
    cargo install --locked --git "$url" --rev "$commit" meridian --debug --root "${INSTALLED_BIN%/bin/*}")
  rm -rf "$CACHE/install-target" "$CARGO_HOME/git"
}

# The Rust SDK has its own folder, so that its build does not lock out the stages that call cargo.
test_sdk() {
  local folder
  for folder in scenarios/sdk scenarios/sdk/descriptors; do
    CARGO_TARGET_DIR="$CACHE/target/sdk" with_clippy cargo test --locked --manifest-path "$folder/Cargo.toml" "$@" || return
  done
}

need_sdk() { without_warnings test_sdk --no-run; }

need_postgres() { compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || apt_install postgresql; }

need_mysql() { conda_install mysql-server 8.4.2 mysqld; }

# The core packages start no service.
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

need_pgbouncer() {
  local program="$CACHE/tools/pgbouncer/pgbouncer"
  "$program" --version >/dev/null 2>&1 || build_pgbouncer "$program"
}

need_systemd() { command -v systemd-analyze >/dev/null || apt_install --no-install-recommends systemd; }

need_shell_tools() { { command -v curl && command -v jq && command -v pgrep; } >/dev/null || apt_install curl jq procps; }

need_python() { pip_install -r scenarios/python/requirements.txt; }

need_deploy_packages() { pip_install -r scenarios/deploy/requirements.txt; }

# The TypeScript SDK and tsc.
need_node_packages() {
  if ! { command -v npm && node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)'; } >/dev/null; then
    conda_install nodejs 26.10.0 node
    conda_install nodejs 26.10.0 npm
  fi
  python3 -c 'from scenarios.trial import workers; workers.install_node_packages()'
}

need_style_tools() {
  pip_install -r scenarios/console/requirements.txt -r scenarios/deploy/requirements.txt \
    -r scenarios/comparison/requirements.txt ruff==0.17.9 mypy==2.5.0
  conda_install shellcheck 0.11.0 shellcheck
  conda_install actionlint 1.7.12 actionlint
  need_node_packages
}

need_cargo_deny() { conda_install cargo-deny 0.19.0 cargo-deny; }

need_temporal_server() { python3 -c 'from scenarios.compat import servers; servers.temporal_server()'; }

need_opensearch() {
  conda_unpack openjdk 17 java
  conda_unpack opensearch 2.19.1 opensearch
}

need_search_engines() {
  local version
  pip_install botocore==1.45.15
  command -v mvn >/dev/null || apt_install maven default-jre-headless
  conda_unpack openjdk 17 java
  for version in 2.19.1 3.5.0; do conda_unpack opensearch "$version" opensearch; done
  for version in 7.17.28 8.15.5; do
    [ -x "$CACHE/tools/elasticsearch-$version/bin/elasticsearch" ] || mvn --quiet dependency:unpack \
      -Dartifact="org.elasticsearch.distribution.integ-test-zip:elasticsearch:$version:zip" \
      -DoutputDirectory="$CACHE/tools" -DmarkersDirectory="$WORK"
  done
}

need_cassandra() {
  local version prefix
  pip_install -r scenarios/cassandra/requirements.txt
  command -v mvn >/dev/null || apt_install maven default-jre-headless
  for version in 11 17; do conda_unpack openjdk "$version" java; done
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
with_cassandra() { CARGO_TARGET_DIR=$CASSANDRA_TARGET with_clippy "$@"; }

build_with_cassandra() {
  seed_target "$CASSANDRA_TARGET"
  without_warnings with_cassandra cargo "$@" --locked
}

need_cassandra_tests() { build_with_cassandra test -p schema-cassandra --features driver --no-run; }

need_cassandra_server() { build_with_cassandra build --features cassandra; }

need_object_stores() {
  pip_install botocore==1.45.15 gcp-storage-emulator==2026.7.19
  conda_install minio-server 2025.01.20 minio
  need_faketime
}

need_faketime() { compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1' >/dev/null || apt_install libfaketime; }

need_temporal_cli() { conda_install temporalio-cli 1.7.0 temporal; }

need_browser() {
  { command -v chromium && command -v chromedriver; } >/dev/null || apt_install chromium chromium-driver
  pip_install -r scenarios/console/requirements.txt
}

# The scripts of the stages build these programs again, without a network. That needs filled caches.
need_webui_server() { go -C scenarios/webui build -buildvcs=false -o "$WORK/webui" .; }

need_trial_workers() {
  { command -v mvn && command -v javac; } >/dev/null || apt_install maven default-jdk-headless
  need_node_packages
  python3 -c 'import pathlib, sys
from scenarios.trial import workers
for build in workers.BUILDERS.values(): build(pathlib.Path(sys.argv[1]))' "$WORK"
}

need_rust_sdk_tests() { python3 -c 'from scenarios.compat import sdk_core; sdk_core.built()'; }

need_omes() { python3 -c 'from scenarios.compat import omes; omes.built()'; }

# build_releases SLICE: builds these releases of scenarios/upgrade/releases.py.
build_releases() {
  seed_target "$CACHE/releases/target"
  python3 -c "from scenarios.upgrade.releases import RELEASES; [r.binary() for r in RELEASES[$1]]"
}

need_last_release() { build_releases -1:; }

# The last release whose generated pairs have no description.
need_release_0_5() { build_releases 4:5; }

need_older_releases() { build_releases :-1; }

need_haproxy() { command -v haproxy >/dev/null || apt_install haproxy; }

need_iproute() { command -v ip >/dev/null || apt_install iproute2; }

need_image_tools() {
  command -v buildah >/dev/null || apt_install --no-install-recommends buildah
  conda_install docker-compose 5.5.1 docker-compose
}

need_kubernetes() {
  local program
  conda_install kubernetes-helm 3.19.0 helm
  for program in kube-apiserver kube-controller-manager kube-scheduler; do conda_install kubernetes-server 1.34.3 "$program"; done
  need_etcd
}

# The programs of a node, in $CACHE/tools/node. Packages that have a service are only unpacked.
need_kubernetes_node() {
  local prefix="$CACHE/tools/node" package
  conda_unpack kubernetes-node 1.34.3 kubelet
  conda_unpack runc 1.4.1 runc
  conda_install kubernetes-client 1.34.3 kubectl
  # This package has no service, and brings the libraries of nft.
  command -v dnsmasq >/dev/null || apt_install --no-install-recommends dnsmasq-base libedit2
  if [ ! -d "$prefix" ]; then
    rm -rf "$prefix.partial"
    apt-get -o DPkg::Lock::Timeout=300 update -qq
    (cd "$WORK" && apt-get -o APT::Sandbox::User=root download -qq containerd containernetworking-plugins nftables catatonit)
    for package in "$WORK"/*.deb; do dpkg -x "$package" "$prefix.partial"; done
    mv "$prefix.partial" "$prefix"
  fi
  # The links are relative, because the node mounts the tools at another path.
  ln -sfr "$CACHE"/tools/{kubernetes-node-1.34.3/bin/{kubelet,kube-proxy},runc-1.4.1/bin/runc} "$prefix/usr/bin/"
}

need_etcd() {
  conda_install etcd 3.4.16 etcd
  conda_install etcd 3.4.16 etcdctl
}

# It is vetted here, because `go vet` would compile etcd in every run of the base.
need_current_etcd() {
  go -C scenarios/trial/etcd build -buildvcs=false -o "$CACHE/tools/current-etcd" .
  go -C scenarios/trial/etcd vet .
}

# The package is only unpacked, because installing it starts a service.
need_prometheus() {
  local prefix="$CACHE/tools/prometheus"
  if [ ! -x "$prefix/usr/bin/promtool" ]; then
    mkdir -p "$prefix"
    apt-get -o DPkg::Lock::Timeout=300 update -qq
    (cd "$WORK" && apt-get download -qq prometheus && dpkg -x prometheus_*.deb "$prefix")
  fi
  add_to_path "$prefix"/usr/bin/{prometheus,promtool}
}

need_telemetry_receivers() {
  local prefix="$CACHE/tools/statsd"
  pip_install -r scenarios/deploy/requirements.txt
  command -v npm >/dev/null || apt_install npm
  [ -x "$prefix/node_modules/.bin/statsd" ] || npm install --silent --omit=optional --prefix "$prefix" statsd@0.9.0
  add_to_path "$prefix/node_modules/.bin/statsd"
}
