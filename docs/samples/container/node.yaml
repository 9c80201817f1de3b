# The default configuration of the container image: a complete cluster on SQLite that listens on all
# addresses. Mount another file at /etc/meridian/meridian.yaml to change it.
#
# It has no authentication, so publish the port on 127.0.0.1 only. Admin and replication calls are
# rejected until you require client certificates or enable authorization (docs/guides/security.md).
log: { level: info, format: json }
persistence:
  numHistoryShards: 4                # cannot be changed later
  defaultStore: main
  datastores:
    main:
      sql:
        pluginName: sqlite
        databaseName: /var/lib/meridian/node.db
global:
  metrics: { prometheus: { listenAddress: "0.0.0.0:9090" } }
services:
  frontend: { rpc: { grpcPort: 7233, membershipPort: 6933, bindOnIP: 0.0.0.0 } }
clusterMetadata:
  currentClusterName: west
  clusterInformation:
    west: { enabled: true, initialFailoverVersion: 1, rpcAddress: "127.0.0.1:7233" }
