# A complete cluster on SQLite that only this machine can reach.
# Read docs/guides/security.md before you listen on another address.
persistence:
  numHistoryShards: 4                # cannot be changed later
  datastores:
    default:
      sql:
        pluginName: sqlite
        databaseName: /var/lib/meridian/node.db
global:
  metrics: { prometheus: { listenAddress: "127.0.0.1:9090" } }
services:
  frontend: { rpc: { grpcPort: 7233, bindOnIP: 127.0.0.1 } }
clusterMetadata:
  currentClusterName: west
  clusterInformation:
    west: { initialFailoverVersion: 1 }
