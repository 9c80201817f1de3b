# One Temporal Server with its usual cluster metadata: no replication, no TLS and no dynamic settings.
log: { level: warn }
persistence:
  numHistoryShards: 4
  defaultStore: main
  visibilityStore: main
  datastores:
    main:
      sql:
        pluginName: sqlite
        databaseName: temporal.db
        connectAddr: localhost
        connectProtocol: tcp
        maxConns: 1
        maxIdleConns: 1
        connectAttributes: { cache: private, setup: "true", journal_mode: wal, synchronous: "0" }
global:
  membership: { maxJoinDuration: 30s, broadcastAddress: 127.0.0.1 }
services:
  frontend: { rpc: { grpcPort: 7233, httpPort: 7243, membershipPort: 6933, bindOnIP: 0.0.0.0 } }
  history: { rpc: { grpcPort: 7234, membershipPort: 6934, bindOnLocalHost: true } }
  matching: { rpc: { grpcPort: 7235, membershipPort: 6935, bindOnLocalHost: true } }
  worker: { rpc: { grpcPort: 7239, membershipPort: 6939, bindOnLocalHost: true } }
clusterMetadata:
  enableGlobalNamespace: false
  failoverVersionIncrement: 10
  masterClusterName: active
  currentClusterName: active
  clusterInformation:
    active: { enabled: true, initialFailoverVersion: 1, rpcAddress: "127.0.0.1:7233" }
dcRedirectionPolicy: { policy: noop }
