# Cluster west, generated from pair.toml. Paths are relative to this directory.
persistence:
  numHistoryShards: 2    # fixed for this database
  datastores:
    default:
      sql:
        pluginName: sqlite
        databaseName: meridian.db
global:
  metrics: { prometheus: { listenAddress: "127.0.0.1:9090" } }
  tls:
    frontend:
      server:
        certFile: west.pem
        keyFile: west.key
        clientCaFiles: [client-cas.pem]
        crlFiles: [ca.crl, clients.crl]
        requireClientAuth: true
    remoteClusters:
      "*":
        client: { certFile: west.pem, keyFile: west.key, rootCaFiles: [ca.pem], crlFiles: [ca.crl] }
  authorization:
    authorizer: default
    claimMapper: default
    # Each issuer matches the subject of a trusted CA, so the clients' CA cannot issue an operator or a peer.
    clusterIssuer: "CN=Meridian development CA 75f640e73481( successor .*)?"
    certificates:
      - { name: "CN=operator", issuer: "CN=Meridian development CA 75f640e73481( successor .*)?", permissions: ["temporal-system:admin"] }
      - { name: "CN=client", issuer: "CN=Meridian development CA 54f918db2f48( successor .*)?", permissions: ["orders:write"] }
      - { name: "CN=gateway", issuer: "CN=Meridian development CA 75f640e73481( successor .*)?", permissions: ["temporal-system:gateway"] }
      # A peer forwards clients' calls under its own certificate. It reaches only the namespaces that
      # it shares, and only while it is registered.
      - { name: ".*", issuer: "CN=Meridian development CA 75f640e73481( successor .*)?", peer: true, permissions: ["temporal-system:write"] }
# A service that is not listed listens on loopback only.
services:
  frontend: { rpc: { bindOnIP: 0.0.0.0, grpcPort: 7233, httpPort: 7243 } }
clusterMetadata:
  enableGlobalNamespace: true
  failoverVersionIncrement: 100
  masterClusterName: "west"
  currentClusterName: "west"
  clusterInformation:
    "west": { initialFailoverVersion: 1, rpcAddress: "west.example.com:7233" }
dynamicConfigClient: { filepath: settings.yaml }
