# Cluster east of an active/passive pair. See docs/guides/helm-chart.md for the prerequisites.
server:
  replicaCount: 2
  frontend:
    peerService: { type: LoadBalancer }
  console: { enabled: true }
  config:
    persistence:
      datastores:
        default:
          sql:
            pluginName: postgres12
            connectAddr: db.east.example.com:5432
            databaseName: east
            user: meridian
            existingSecret: meridian-database
    clusterMetadata:
      enableGlobalNamespace: true
      failoverVersionIncrement: 100
      masterClusterName: west   # registers namespaces; it need not be their active cluster
      currentClusterName: east
      clusterInformation:
        east: { initialFailoverVersion: 2, rpcAddress: "meridian.east.example.com:7237" }
  tls:
    internode:
      issuerRef: { name: meridian-internode }
    peer:
      issuerRef: { name: meridian-peers }
      dnsNames: [meridian.east.example.com]
    operator:
      issuerRef: { name: meridian-peers }
  metrics:
    serviceMonitor: { enabled: true }
    prometheusRule: { enabled: true }
pairing:
  peers:
    west: meridian.west.example.com:7237
