# One release is one cluster. No value selects the active cluster of a namespace.
fullnameOverride: ""
imagePullSecrets: []
serviceAccount:
  create: false
  name: ""
  extraAnnotations: {}

server:
  image:
    # Required. Build it from deploy/image/Dockerfile.
    repository: ""
    # Defaults to the chart's appVersion.
    tag: ""
    pullPolicy: IfNotPresent
  # Run all four services in each pod, with the settings of `frontend`.
  singleProcess: false
  # Serve clients and peers on both IPv4 and IPv6. An IPv6-only cluster needs this only for the gateway.
  dualStack: false

  # Each service can override the keys in this group.
  replicaCount: 1
  minReadySeconds: 5
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 1Gi }
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  topologySpreadConstraints: []
  priorityClassName: ""
  # For a sidecar, such as a database proxy, set `restartPolicy: Always`. The schema job runs them too.
  additionalInitContainers: []
  # Without minAvailable or maxUnavailable, one pod may be unavailable.
  podDisruptionBudget: {}

  frontend:
    # Each service also takes a nodePort, unless its type is ClusterIP. Here it applies to `port`.
    # `healthPort: 9090`, with an optional healthNodePort, adds the port that HAProxy checks. That
    # port also serves the metrics, without TLS.
    service: { type: ClusterIP, port: 7233, httpPort: 7243, annotations: {} }
    # For other clusters and operators. It exists if tls.peer is set.
    peerService: { type: ClusterIP, port: 7237, annotations: {} }
  history: {}
  matching: {}
  worker: {}
  # A further frontend that serves the console to holders of a certificate from the CA of tls.peer.
  # It is not needed if config.authorization or tls.frontend.requireClientAuth is set.
  console: { enabled: false }

  # These also apply to the schema job.
  securityContext: { runAsUser: 1000, fsGroup: 1000 }
  additionalEnv: []
  additionalVolumes: []
  additionalVolumeMounts: []

  # The keys are those of docs/reference/configuration.md.
  config:
    logLevel: info
    persistence:
      # Cannot be changed later.
      numHistoryShards: 16
      defaultStore: default
      # Required. `existingSecret` and `secretKey` (default: password) can replace `password`.
      datastores: {}
    clusterMetadata: {}
    dcRedirectionPolicy: {}
    authorization: {}
    metrics: {}
  archival: {}
  namespaceDefaults: {}
  # Live settings. A change restarts no pod.
  dynamicConfig: {}

  # Each entry takes `secretName`, an existing secret with tls.crt, tls.key and ca.crt, or a
  # cert-manager `issuerRef` with optional `dnsNames` and `ipAddresses`. With
  # `revocationList: true`, certificates in the secret's ca.crl are rejected.
  tls:
    # Between the pods, with the DNS name `internode`. Give it its own CA: it grants full access.
    internode: {}
    # For clients. Set requireClientAuth for mutual TLS.
    frontend: {}
    # Between clusters, with the cluster's name as a DNS name.
    peer: {}
    # The client certificate of the pairing job, from the same CA as `peer`.
    operator: {}

  metrics:
    serviceMonitor: { enabled: false, interval: 15s, additionalLabels: {} }
    # docsUrl is where your copy of the docs folder is served.
    prometheusRule: { enabled: false, docsUrl: docs, additionalLabels: {} }

schema:
  enabled: true
  # Without hooks, new pods restart until the job has finished. The job is also no hook while
  # the release has yet to create its service account, or the extraObjects that the job may need.
  useHelmHooks: true
  jobAnnotations: {}
  # Jobs do not inherit these from `server`, because an injected sidecar can keep a job from finishing.
  podLabels: {}
  podAnnotations: {}
  # Defaults to server.resources.
  resources: {}

pairing:
  # The clusters to register, as NAME: HOST:PORT. A registered cluster is never changed.
  peers: {}
  podLabels: {}
  podAnnotations: {}

# One address for this region's clients and workers, which follows failovers. See docs/guides/gateway.md.
gateway:
  enabled: false
  # Required. The frontends of all clusters, including this one, as HOST:PORT.
  clusters: []
  replicaCount: 2
  service: { type: ClusterIP, port: 7240, httpPort: 7241, annotations: {} }
  # For clients: a `secretName` with tls.crt and tls.key. `requireClientAuth: true` uses its ca.crt.
  tls: {}
  # For the clusters: a `secretName` with ca.crt, tls.crt and tls.key. `revocationList: true` uses
  # its ca.crl. Set `clientCertificate: false` if it has only ca.crt.
  clusterTls: {}
  # A secret whose key `token` is the value of --token-file.
  tokenSecretName: ""
  additionalArgs: []
  resources:
    requests: { cpu: 100m, memory: 64Mi }
    limits: { memory: 1Gi }
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  topologySpreadConstraints: []
  priorityClassName: ""

# Temporal's Web UI. With tls.frontend, mount its certificates and set its TEMPORAL_TLS_* variables.
web:
  enabled: false
  replicaCount: 1
  # Also takes nodePort and loadBalancerIP.
  service: { type: ClusterIP, port: 8080, annotations: {} }
  image: { repository: temporalio/ui, tag: latest, pullPolicy: IfNotPresent }
  resources: {}
  additionalEnv: []
  additionalVolumes: []
  additionalVolumeMounts: []
  additionalInitContainers: []
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  securityContext: {}

extraObjects: []
