# One node on MySQL or MariaDB. Create the database and user as in docs/guides/mysql.md, then run:
#
#   meridian schema setup --config docs/samples/mysql.yaml
#   meridian server --config docs/samples/mysql.yaml
persistence:
  numHistoryShards: 16               # cannot be changed later
  defaultStore: main
  datastores:
    main:
      sql:
        pluginName: mysql8
        databaseName: meridian
        connectAddr: 127.0.0.1:${MYSQL_TCP_PORT:-3306}
        user: meridian
        password: ${MYSQL_PWD:-meridian}   # do not use the default in production
        maxConns: 10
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
