# shellcheck shell=bash
stage heavy 1 'scenarios/sdk: workflows and drills with the official Rust SDK'
needs debug sdk
covers scenarios/sdk proto/codegen

run() {
  MERIDIAN_BIN=$DEBUG_BIN test_sdk
  if grep -E 'generated [0-9]+ warning' "$WORK/sdk.log"; then fail 'the build printed warnings'; fi
}
