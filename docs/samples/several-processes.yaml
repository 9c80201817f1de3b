# One cluster of several processes on PostgreSQL, all on one machine. Each process reads this file and
# runs some of the services. Each needs its own metrics port, which comes from the environment.
#
#   meridian schema setup --config docs/samples/several-processes.yaml
#   METRICS_PORT=9090 meridian server --config docs/samples/several-processes.yaml --services frontend,worker
#   METRICS_PORT=9091 meridian server --config docs/samples/several-processes.yaml --services history
#   METRICS_PORT=9092 meridian server --config docs/samples/several-processes.yaml --services matching
log: { level: info, format: json }
persistence:
  numHistoryShards: 16               # cannot be changed later
  defaultStore: main
  datastores:
    main:
      sql:
        pluginName: postgres12
        databaseName: meridian
        connectAddr: 127.0.0.1:${PGPORT:-5432}
        user: meridian
        password: ${PGPASSWORD:-meridian}   # do not use the default in production
        maxConns: 10
global:
  membership: { broadcastAddress: 127.0.0.1 }
  metrics: { prometheus: { listenAddress: "127.0.0.1:${METRICS_PORT:-9090}" } }
services:
  frontend: { rpc: { grpcPort: 7233, membershipPort: 6933, bindOnIP: 127.0.0.1 } }
  history:  { rpc: { grpcPort: 7234, membershipPort: 6934, bindOnIP: 127.0.0.1 } }
  matching: { rpc: { grpcPort: 7235, membershipPort: 6935, bindOnIP: 127.0.0.1 } }
  worker:   { rpc: { grpcPort: 7239, membershipPort: 6939, bindOnIP: 127.0.0.1 } }
clusterMetadata:
  currentClusterName: west
  clusterInformation:
    west: { enabled: true, initialFailoverVersion: 1, rpcAddress: "127.0.0.1:7233" }
