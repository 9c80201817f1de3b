# One process that archives every new namespace to a directory.
#
#   meridian server --config docs/samples/archival.yaml
persistence:
  defaultStore: main
  datastores:
    main:
      sql: { pluginName: sqlite, databaseName: data/archival.db }
archival:
  history: &archive
    state: enabled
    enableRead: true
    provider:
      filestore: { fileMode: "0640", dirMode: "0750" }
      # s3store: { region: eu-west-1 }
      # s3store: { region: us-east-1, endpoint: "http://127.0.0.1:9000", s3ForcePathStyle: true }
      # gstorage: { credentialsPath: /etc/meridian/service-account.json }
  visibility: *archive
namespaceDefaults:
  archival:
    # Use a durable directory or a bucket in production. A namespace's URI cannot be changed.
    history: { state: enabled, URI: "file:///var/tmp/meridian-archive/history" }
    visibility: { state: enabled, URI: "file:///var/tmp/meridian-archive/visibility" }
