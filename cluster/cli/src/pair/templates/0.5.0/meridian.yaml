# Cluster @name@, which replicates with @peer@. Paths are relative to this directory.
persistence:
  numHistoryShards: @shards@    # cannot be changed later
  datastores:
    default:
      sql:
        @sql@
global:
  metrics: { prometheus: { listenAddress: "@metrics_ip@:9090" } }
  tls:
    frontend:
      server:
        certFile: @name@.pem
        keyFile: @name@.key
        clientCaFiles: [client-cas.pem]
        requireClientAuth: true
    remoteClusters:
      "*":
        client: { certFile: @name@.pem, keyFile: @name@.key, rootCaFiles: [ca.pem] }
  authorization:
    @authorization@
# The other services listen on loopback only.
services:
  frontend: { rpc: { bindOnIP: 0.0.0.0, grpcPort: 7233, httpPort: 7243 } }
clusterMetadata:
  enableGlobalNamespace: true
  failoverVersionIncrement: 100
  masterClusterName: "@master@"
  currentClusterName: "@name@"
  clusterInformation:
    "@name@": { initialFailoverVersion: @version@, rpcAddress: "@host@:7233" }
dynamicConfigClient: { filepath: settings.yaml }
