# A complete cluster in one process, on SQLite.
#
#   meridian server --config docs/samples/one-node.yaml
log: { level: info }
persistence:
  numHistoryShards: 4                # cannot be changed later
  defaultStore: main
  datastores:
    main:
      sql:
        pluginName: sqlite
        databaseName: data/one-node.db   # created on first start
global:
  metrics: { prometheus: { listenAddress: "127.0.0.1:9090" } }
services:
  frontend: { rpc: { grpcPort: 7233, membershipPort: 6933, bindOnIP: 127.0.0.1 } }
clusterMetadata:
  currentClusterName: west
  clusterInformation:
    west: { enabled: true, initialFailoverVersion: 1, rpcAddress: "127.0.0.1:7233" }
