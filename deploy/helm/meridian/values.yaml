# One release is one cluster, or only gateways or a witness. No value selects the active cluster of a namespace.
fullnameOverride: ""
# `meridian pair` sets this, and checks that the pods report it. With it, a change of the rules for
# certificates and tokens, or of `archival`, restarts no pod. It needs an image of 0.7.0 or later.
valuesDigest: ""
# `meridian pair` sets this too. The chart refuses a namespace that has the secrets of another pair.
pairId: ""
imagePullSecrets: []
serviceAccount:
  create: false
  name: ""
  extraAnnotations: {}

server:
  # With false, the release has only gateways or a witness. They still use `image`, `dualStack` and
  # `securityContext`.
  enabled: true
  image:
    # Required. Build it from deploy/image/Dockerfile.
    repository: ""
    # Defaults to the chart's appVersion.
    tag: ""
    pullPolicy: IfNotPresent
  # Run all four services in each pod, with the settings of `frontend`.
  singleProcess: false
  # Serve clients and peers on both IPv4 and IPv6. An IPv6-only cluster needs this only for the gateway
  # and the witness.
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
  # Prefer different nodes and zones for the replicas of a service. Your own podAntiAffinity or
  # topologySpreadConstraints replace this.
  spreadReplicas: true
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
    # port also serves the metrics, without TLS. This service, peerService and those of the gateway and
    # the witness also take loadBalancerSourceRanges, loadBalancerClass, externalTrafficPolicy and
    # publishNotReadyAddresses.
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
  # The storage for backups of namespaces. It generates archival.history, so set only one of them.
  backups:
    # s3://BUCKET[/PATH], gs://BUCKET[/PATH] or file:///PATH. Both clusters need the same storage.
    storage: ""
    # Required for S3.
    region: ""
    # The URL of another S3 service than AWS's.
    endpoint: ""
    # A secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or for GCS with
    # credentials.json. Without it, the pods use the cloud identity of their service account.
    credentialsSecretName: ""
    # Required for file://, and mounted at its path. For example, `nfs: { server: HOST, path: PATH }`,
    # or `persistentVolumeClaim: { claimName: NAME }` with the access mode ReadWriteMany.
    volume: {}
    # A secret whose key `backup.keys` has the keys that encrypt the backups.
    keySecretName: ""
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
  # Also takes a nodePort, for `port`.
  service: { type: ClusterIP, port: 7240, httpPort: 7241, annotations: {} }
  # For clients: a `secretName` with tls.crt and tls.key. `requireClientAuth: true` uses its ca.crt.
  # This and clusterTls also take an `issuerRef`, as in server.tls. The common name is then `gateway`.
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
  spreadReplicas: true
  affinity: {}
  topologySpreadConstraints: []
  priorityClassName: ""
  podDisruptionBudget: {}

# `meridian witness`, for automatic failover. It needs a release of its own in a third location, with
# `server.enabled: false`. See docs/guides/automatic-failover.md.
witness:
  enabled: false
  # Required. The names of the clusters that may use it.
  allow: []
  # Required. The keys are those of server.tls. Its ca.crt verifies the clusters' `peer` certificates.
  tls: {}
  # Also takes a nodePort.
  service: { type: ClusterIP, port: 7230, annotations: {} }
  # Its volume, which an uninstall keeps. Kubernetes does not let an upgrade change these.
  persistence:
    size: 1Gi
    # Defaults to the Kubernetes cluster's default class.
    storageClass: ""
    # Use this claim instead of creating one.
    existingClaim: ""
  resources:
    requests: { cpu: 50m, memory: 64Mi }
    limits: { memory: 256Mi }
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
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
