# One process on SQLite, with visibility on Elasticsearch or OpenSearch.
#
#   meridian schema setup --config docs/samples/elasticsearch.yaml
#   meridian server --config docs/samples/elasticsearch.yaml
persistence:
  defaultStore: main
  visibilityStore: search
  datastores:
    main:
      sql: { pluginName: sqlite, databaseName: data/elasticsearch.db }
    search:
      elasticsearch:
        url: { scheme: http, host: "127.0.0.1:9200" }
        username: "${ES_USER:-}"
        password: "${ES_PWD:-}"
        indices:
          visibility: west   # the index is meridian_west
