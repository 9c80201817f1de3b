# enable-template
# The configuration of both clusters in compose.yaml. Clients use port 7233 without TLS. The other
# cluster and operators use port 7237 with mutual TLS. With CONSOLE_GRPC_PORT, the process is a second
# frontend that serves the console, and accepts the same certificates as port 7237.
persistence:
  datastores:
    default:
      sql:
        pluginName: postgres12
        connectAddr: ${CLUSTER}-db:${DB_PORT:-5432}
        databaseName: ${CLUSTER}
        user: meridian
        password: ${POSTGRES_PWD}
global:
{{ if env "CONSOLE_GRPC_PORT" }}
  tls:
    frontend:
{{ else }}
  metrics: { prometheus: { listenAddress: "${BIND_ON_IP}:9090" } }
  tls:
    peer:
{{ end }}
      server:
        certFile: &certificate /var/lib/meridian/${CLUSTER}.pem
        keyFile: &key /var/lib/meridian/${CLUSTER}.key
        clientCaFiles: &authorities [/var/lib/meridian/ca.pem]
        requireClientAuth: true
    remoteClusters:
      "*":
        client: { certFile: *certificate, keyFile: *key, rootCaFiles: *authorities }
services:
  frontend:
    rpc:
      bindOnIP: "${BIND_ON_IP}"
{{ if env "CONSOLE_GRPC_PORT" }}
      grpcPort: ${CONSOLE_GRPC_PORT}
      membershipPort: 6940
      httpPort: 7243
{{ else }}
      peerPort: 7237
{{ end }}
  history: &internal { rpc: { bindOnIP: "${INTERNAL_IP:-127.0.0.1}" } }
  matching: *internal
  worker: *internal
clusterMetadata:
  enableGlobalNamespace: true
  masterClusterName: west
  currentClusterName: ${CLUSTER}
  clusterInformation:
    ${CLUSTER}:
      initialFailoverVersion: ${INITIAL_FAILOVER_VERSION}
      rpcAddress: ${CLUSTER}:7237
{{ if env "LIVE_SETTINGS" }}
dynamicConfigClient: { filepath: "${LIVE_SETTINGS}" }
{{ end }}
