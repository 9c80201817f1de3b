# A release on a platform with cloud identities, network policies and a database proxy.
serviceAccount: { create: true }
server:
  image: { repository: meridian }
  singleProcess: true
  priorityClassName: high
  frontend: { priorityClassName: highest }
  additionalInitContainers: &sidecars
    - { name: proxy, image: proxy, restartPolicy: Always }
  config:
    persistence:
      numHistoryShards: 2
      datastores:
        default:
          sql: { pluginName: postgres12, connectAddr: "127.0.0.1:5432", databaseName: platform, user: meridian, existingSecret: first }
schema:
  podLabels: { egress: database }
  podAnnotations: { mesh: disabled }
web:
  enabled: true
  priorityClassName: low
  additionalInitContainers: *sidecars
  additionalVolumes: [{ name: tls, secret: { secretName: web-tls } }]
  additionalVolumeMounts: [{ name: tls, mountPath: /tls }]
extraObjects:
  - apiVersion: v1
    kind: Secret
    metadata: { name: "{{ .Values.server.config.persistence.datastores.default.sql.existingSecret }}" }
    stringData: { password: unused }
