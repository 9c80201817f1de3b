# shellcheck shell=bash
# It downloads the RustSec database, so its result can change without a commit.
stage computes 'known vulnerabilities of the dependencies'
needs cargo-deny

run() { cargo deny --locked check --hide-inclusion-graph advisories; }
