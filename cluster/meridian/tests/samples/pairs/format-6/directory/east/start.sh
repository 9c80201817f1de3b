#!/bin/sh
set -eu
cd "$(dirname "$0")"
exec meridian server --config meridian.yaml
