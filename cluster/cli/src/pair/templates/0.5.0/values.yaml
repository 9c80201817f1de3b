# Cluster @name@, which replicates with @peer@. It needs the secrets in secrets.json.
server:
  replicaCount: 2
  frontend:
    service: { type: LoadBalancer }    # @host@ must lead here
  config:
    persistence:
      numHistoryShards: @shards@    # cannot be changed later
      datastores:
        default:
          sql:
            @sql@
    authorization:
      @authorization@
    clusterMetadata:
      enableGlobalNamespace: true
      failoverVersionIncrement: 100
      masterClusterName: "@master@"
      currentClusterName: "@name@"
      clusterInformation:
        "@name@": { initialFailoverVersion: @version@, rpcAddress: "@host@:7233" }
  tls:
    frontend: { secretName: @name@-frontend-tls, requireClientAuth: true }
    peer: { secretName: @name@-peer-tls }
    internode: { secretName: @name@-internode-tls }
  dynamicConfig: { @settings@ }
