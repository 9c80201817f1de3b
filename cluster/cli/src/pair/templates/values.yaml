# Cluster @name@, generated from pair.toml. It needs the secrets in secrets.json.
@digest@
@pair_id@
server:
  @image@
  replicaCount: 2
  frontend:
    service: { type: LoadBalancer@dns_annotation@ }    # @host@ must lead here
  config:
    persistence:
      numHistoryShards: @shards@    # fixed for this database
      datastores:
        default:
          sql:
            @sql@
    authorization:
      @authorization@
    clusterMetadata:
      enableGlobalNamespace: true
      failoverVersionIncrement: @increment@
      masterClusterName: "@master@"
      currentClusterName: "@name@"
      clusterInformation:
        "@name@": { initialFailoverVersion: @version@, rpcAddress: "@host@:7233" }
  @archival@
  @backups@
  tls:
    frontend: { secretName: @name@-frontend-tls, requireClientAuth: true, revocationList: true }
    peer: { secretName: @name@-peer-tls, revocationList: true }
    internode: { secretName: @name@-internode-tls }
  dynamicConfig: { @settings@ }
@gateway@
