gateway:
  enabled: true
  clusters: @frontends@
  tls: { secretName: @name@-gateway-tls, requireClientAuth: true }
  clusterTls: { secretName: @name@-gateway-cluster-tls, revocationList: true }
