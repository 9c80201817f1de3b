#!/bin/sh
set -eu
cd "$(dirname "$0")"
exec meridian gateway --cluster west.example.com:7233,east.example.com:7233 \
  --listen 0.0.0.0:7240 --http-listen 0.0.0.0:7241 --metrics-listen 0.0.0.0:7242 \
  --tls-cert gateway.pem --tls-key gateway.key --client-ca client-cas.pem \
  --cluster-cert gateway.pem --cluster-key gateway.key --cluster-ca ca.pem --cluster-crl ca.crl
