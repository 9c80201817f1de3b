# Cluster east, which replicates with west. It uses SQLite. Clients, operators and the peer share one
# port with mutual TLS. Create the certificates first, and start the server in this directory:
#
#   meridian certs issue --dir certs --clusters west,east
#   meridian server --config east.yaml
log: { level: info }
persistence:
  numHistoryShards: 4
  defaultStore: main
  datastores:
    main:
      sql: { pluginName: sqlite, databaseName: data/east.db }
global:
  metrics: { prometheus: { listenAddress: "127.0.0.1:9190" } }
  tls:
    frontend:
      server:
        certFile: certs/east.pem
        keyFile: certs/east.key
        clientCaFiles: [certs/ca.pem]
        requireClientAuth: true
    remoteClusters:
      "*":
        client: { rootCaFiles: [certs/ca.pem], certFile: certs/east.pem, keyFile: certs/east.key }
services:
  frontend: { rpc: { grpcPort: 7333, membershipPort: 7033, bindOnIP: 127.0.0.1 } }
clusterMetadata:
  enableGlobalNamespace: true
  failoverVersionIncrement: 100      # must be the same in all clusters
  masterClusterName: west            # the cluster that registers global namespaces
  currentClusterName: east
  clusterInformation:
    east: { enabled: true, initialFailoverVersion: 2, rpcAddress: "127.0.0.1:7333" }
dcRedirectionPolicy: { policy: all-apis-forwarding }   # or selected-apis-forwarding, noop
