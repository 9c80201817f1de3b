#!/bin/sh
set -eu
cd "$(dirname "$0")"
exec meridian witness --listen 0.0.0.0:7230 --data witness.db \
  --tls-cert witness.pem --tls-key witness.key --tls-client-ca ca.pem --tls-crl ca.crl \
  --allow east,west
