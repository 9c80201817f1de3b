# Cluster @name@, generated from pair.toml. Paths are relative to this directory.
persistence:
  numHistoryShards: @shards@    # fixed for this database
  datastores:
    default:
      sql:
        @sql@
global:
  @membership@
  metrics: { prometheus: { listenAddress: "@metrics_ip@:@metrics_port@" } }
  tls:
    @internode@
    @plaintext_temporal@
    frontend:
      server:
        certFile: @name@.pem
        keyFile: @name@.key
        clientCaFiles: [client-cas.pem]
        crlFiles: [ca.crl, clients.crl]
        requireClientAuth: true
    remoteClusters:
      @tls_temporal@
      "*":
        client: { certFile: @name@.pem, keyFile: @name@.key, rootCaFiles: [ca.pem], crlFiles: [ca.crl] }
  authorization:
    @authorization@
# A service that is not listed listens on loopback only.
services:
  frontend: { rpc: { bindOnIP: 0.0.0.0, grpcPort: @grpc_port@, httpPort: @http_port@ } }
  @internal_services@
@archival@
clusterMetadata:
  enableGlobalNamespace: true
  failoverVersionIncrement: @increment@
  masterClusterName: "@master@"
  currentClusterName: "@name@"
  clusterInformation:
    "@name@": { initialFailoverVersion: @version@, rpcAddress: "@host@:@grpc_port@"@http_address@ }
dynamicConfigClient: { filepath: settings.yaml }
