# Cluster west, which replicates with east. It uses SQLite. Clients, operators and the peer share one
# port with mutual TLS. Create the certificates first, and start the server in this directory:
#
#   meridian certs issue --dir certs --clusters west,east
#   meridian server --config west.yaml
log: { level: info }
persistence:
  numHistoryShards: 4
  defaultStore: main
  datastores:
    main:
      sql: { pluginName: sqlite, databaseName: data/west.db }
global:
  metrics: { prometheus: { listenAddress: "127.0.0.1:9090" } }
  tls:
    frontend:
      server:
        certFile: certs/west.pem
        keyFile: certs/west.key
        clientCaFiles: [certs/ca.pem]
        requireClientAuth: true
    remoteClusters:
      "*":
        client: { rootCaFiles: [certs/ca.pem], certFile: certs/west.pem, keyFile: certs/west.key }
services:
  frontend: { rpc: { grpcPort: 7233, membershipPort: 6933, bindOnIP: 127.0.0.1 } }
clusterMetadata:
  enableGlobalNamespace: true
  failoverVersionIncrement: 100      # must be the same in all clusters
  masterClusterName: west            # the cluster that registers global namespaces
  currentClusterName: west
  clusterInformation:
    west: { enabled: true, initialFailoverVersion: 1, rpcAddress: "127.0.0.1:7233" }
dcRedirectionPolicy: { policy: all-apis-forwarding }   # or selected-apis-forwarding, noop
