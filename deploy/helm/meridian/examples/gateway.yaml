# Gateways for workers that run in another Kubernetes cluster or namespace than Meridian.
server:
  enabled: false
gateway:
  enabled: true
  clusters: ["west.example.com:7233", "east.example.com:7233"]
  tls: { secretName: gateway-tls, requireClientAuth: true }
  clusterTls: { secretName: gateway-cluster-tls }
