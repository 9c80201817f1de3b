# Gateways for workers outside the sites, generated from pair.toml. They need the secrets in secrets.json.
@digest@
@pair_id@
server:
  enabled: false
  @image@
gateway:
  enabled: true
  clusters: @frontends@
  tls: { secretName: gateway-tls, requireClientAuth: true }
  clusterTls: { secretName: gateway-cluster-tls, revocationList: true }
