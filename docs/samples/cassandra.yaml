# One node on Cassandra, for a trial. It needs a binary with the feature `cassandra`, and a node with
# `commitlog_sync: batch`; see docs/guides/cassandra.md. Then run:
#
#   meridian schema setup --config docs/samples/cassandra.yaml
#   meridian server --config docs/samples/cassandra.yaml
persistence:
  numHistoryShards: 16               # cannot be changed later; see the guide for production
  defaultStore: main
  visibilityStore: visibility
  datastores:
    main:
      cassandra:
        hosts: ${CASSANDRA_ADDRESS:-127.0.0.1}
        keyspace: meridian
        replicationFactor: 1         # use 3 in production
    visibility:                      # several processes need PostgreSQL, MySQL or Elasticsearch
      sql: { pluginName: sqlite, databaseName: visibility.db }
global:
  membership: { broadcastAddress: 127.0.0.1 }
services:
  frontend: { rpc: { grpcPort: 7233, membershipPort: 6933, bindOnIP: 127.0.0.1 } }
  history:  { rpc: { grpcPort: 7234, membershipPort: 6934, bindOnIP: 127.0.0.1 } }
  matching: { rpc: { grpcPort: 7235, membershipPort: 6935, bindOnIP: 127.0.0.1 } }
  worker:   { rpc: { grpcPort: 7239, membershipPort: 6939, bindOnIP: 127.0.0.1 } }
clusterMetadata:
  currentClusterName: west
  clusterInformation:
    west: { enabled: true, initialFailoverVersion: 1, rpcAddress: "127.0.0.1:7233" }
