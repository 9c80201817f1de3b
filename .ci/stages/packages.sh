# shellcheck shell=bash
# The drill limits the write pause, and a server without CPU time exceeds that limit.
stage alone 'the tarball and the .deb: up, a switchover and a drill outside the checkout'
needs python iproute tests

run() {
  local root="$WORK/root" file
  with_clippy cargo xtask dist --binary "$DEBUG_BIN" --out "$WORK"
  mkdir -p "$root/var/lib/dpkg" "$root/usr/local"
  # The empty root has no C library and no shell.
  dpkg --root="$root" --log="$WORK/dpkg.log" --force-depends --force-script-chrootless --install "$WORK"/*.deb
  tar -xzf "$WORK"/*.tar.gz --strip-components=1 -C "$root/usr/local"
  for file in bin/meridian share/man/man1/meridian-server.1.gz share/bash-completion/completions/meridian; do
    cmp "$root/usr/$file" "$root/usr/local/$file"
  done
  grep -q '^ExecStart=/usr/bin/meridian ' "$root/usr/lib/systemd/system/meridian.service"
  "$root/usr/bin/meridian" server --check --config "$root/etc/meridian/meridian.yaml"
  check_deployment install "$root/usr/bin/meridian"
}
