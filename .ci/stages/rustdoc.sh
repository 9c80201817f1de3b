# shellcheck shell=bash
stage computes 'cargo doc, without warnings'

run() {
  local target="$CACHE/target/rustdoc"
  seed_target "$target"
  CARGO_TARGET_DIR=$target RUSTDOCFLAGS='-D warnings' cargo doc --workspace --no-deps --locked --keep-going
}
