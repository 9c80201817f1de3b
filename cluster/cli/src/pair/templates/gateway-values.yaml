gateway:
  enabled: true
  clusters: @frontends@
  @gateway_service@
  tls: { secretName: @name@-gateway-tls, requireClientAuth: true }
  clusterTls: { secretName: @name@-gateway-cluster-tls, revocationList: true }
