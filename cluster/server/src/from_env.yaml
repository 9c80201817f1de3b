# enable-template
# The configuration of `meridian server --from-env`. The variables are those of Temporal's image.
{{ $db := or (env "DB") (and (env "CASSANDRA_SEEDS") "cassandra") "sqlite" | lower }}
{{ $family := or (and (eq $db "mysql8") "MYSQL") "POSTGRES" }}
{{ $port := or (env "DB_PORT") (and (eq $db "mysql8") 3306) 5432 }}
log:
  level: ${LOG_LEVEL:-info}
  format: ${LOG_FORMAT:-json}
persistence:
  numHistoryShards: ${NUM_HISTORY_SHARDS:-4}
  datastores:
    default:
{{ if eq $db "sqlite" }}
      sql:
        pluginName: sqlite
        databaseName: ${DBNAME:-/var/lib/meridian/node.db}
        connectAttributes:
          mode: ${SQLITE_MODE:-}
{{ else if eq $db "cassandra" }}
      cassandra:
        hosts: ${CASSANDRA_SEEDS}
        port: ${CASSANDRA_PORT:-9042}
        keyspace: ${KEYSPACE:-temporal}
        user: ${CASSANDRA_USER:-}
        password: ${CASSANDRA_PASSWORD:-}
        datacenter: ${CASSANDRA_DATACENTER:-}
        allowPeriodicCommitLog: ${CASSANDRA_ALLOW_PERIODIC_COMMIT_LOG:-}
  {{ if ne (env "SKIP_DB_CREATE" | lower) "true" }}
        replicationFactor: ${CASSANDRA_REPLICATION_FACTOR:-1}
  {{ end }}
        tls:
          enabled: ${CASSANDRA_TLS_ENABLED:-}
          enableHostVerification: ${CASSANDRA_HOST_VERIFICATION:-}
          serverName: ${CASSANDRA_HOST_NAME:-}
          caFile: ${CASSANDRA_CA:-}
          caData: ${CASSANDRA_CA_DATA:-}
          certFile: ${CASSANDRA_CERT:-}
          certData: ${CASSANDRA_CERT_DATA:-}
          keyFile: ${CASSANDRA_CERT_KEY:-}
          keyData: ${CASSANDRA_CERT_KEY_DATA:-}
{{ else }}
      sql: &sql
        pluginName: {{ $db }}
        databaseName: ${DBNAME:-temporal}
        connectAddr: {{ if eq $db "mysql8" }}${MYSQL_SEEDS}{{ else }}${POSTGRES_SEEDS}{{ end }}:{{ $port }}
        user: {{ print $family "_USER" | env }}
        password: {{ print $family "_PWD" | env }}
        maxConns: ${SQL_MAX_CONNS:-20}
        maxConnLifetime: ${SQL_MAX_CONN_TIME:-1h}
        tls:
          enabled: ${SQL_TLS_ENABLED:-}
          enableHostVerification: ${SQL_HOST_VERIFICATION:-}
          serverName: ${SQL_HOST_NAME:-}
          caFile: ${SQL_CA:-}
          certFile: ${SQL_CERT:-}
          keyFile: ${SQL_CERT_KEY:-}
{{ end }}
{{ $prefix := print "VISIBILITY_" $family }}
{{ if eq (env "ENABLE_ES" | lower) "true" }}
    visibility:
      elasticsearch:
        url:
          scheme: ${ES_SCHEME:-http}
          host: ${ES_SEEDS}:${ES_PORT:-9200}
        username: ${ES_USER:-}
        password: ${ES_PWD:-}
        indices:
          visibility: ${ES_VIS_INDEX:-temporal_visibility_v1_dev}
          secondary_visibility: ${ES_SEC_VIS_INDEX:-}
  visibilityStore: visibility
{{ else if eq $db "cassandra" }}
    visibility:
      sql:
        pluginName: postgres12
        databaseName: ${VISIBILITY_DBNAME:-temporal_visibility}
        connectAddr: ${VISIBILITY_POSTGRES_SEEDS}:${VISIBILITY_DB_PORT:-5432}
        user: ${VISIBILITY_POSTGRES_USER:-}
        password: ${VISIBILITY_POSTGRES_PWD:-}
        maxConns: ${SQL_VIS_MAX_CONNS:-10}
        tls:
          enabled: ${SQL_TLS_ENABLED:-}
          enableHostVerification: ${SQL_HOST_VERIFICATION:-}
          caFile: ${SQL_CA:-}
          certFile: ${SQL_CERT:-}
          keyFile: ${SQL_CERT_KEY:-}
  visibilityStore: visibility
{{ else if and (ne $db "sqlite") (or (env "VISIBILITY_DBNAME") (print $prefix "_SEEDS" | env)) }}
    visibility:
      sql:
        <<: *sql
        databaseName: ${VISIBILITY_DBNAME:-temporal_visibility}
        connectAddr: {{ or (print $prefix "_SEEDS" | env) (print $family "_SEEDS" | env) }}:{{ or (env "VISIBILITY_DB_PORT") $port }}
        user: {{ or (print $prefix "_USER" | env) (print $family "_USER" | env) }}
        password: {{ or (print $prefix "_PWD" | env) (print $family "_PWD" | env) }}
        maxConns: ${SQL_VIS_MAX_CONNS:-10}
        maxConnLifetime: ${SQL_VIS_MAX_CONN_TIME:-1h}
  visibilityStore: visibility
{{ end }}
global:
  membership:
    broadcastAddress: ${TEMPORAL_BROADCAST_ADDRESS:-}
  metrics:
    prometheus:
      listenAddress: ${PROMETHEUS_ENDPOINT:-}
{{ if env "STATSD_ENDPOINT" }}
    statsd:
      hostPort: ${STATSD_ENDPOINT}
      prefix: temporal
{{ end }}
  authorization:
    authorizer: ${TEMPORAL_AUTH_AUTHORIZER:-}
    claimMapper: ${TEMPORAL_AUTH_CLAIM_MAPPER:-}
    audience: ${TEMPORAL_JWT_AUDIENCE:-}
    permissionsClaimName: ${TEMPORAL_JWT_PERMISSIONS_CLAIM:-}
    permissionsRegex: ${TEMPORAL_JWT_PERMISSIONS_REGEX:-}
{{ if or (env "TEMPORAL_JWT_KEY_SOURCE1") (env "TEMPORAL_JWT_KEY_SOURCE2") }}
    jwtKeyProvider:
      refreshInterval: ${TEMPORAL_JWT_KEY_REFRESH:-1m}
      keySourceURIs:
        - ${TEMPORAL_JWT_KEY_SOURCE1:-}
        - ${TEMPORAL_JWT_KEY_SOURCE2:-}
{{ end }}
  tls:
    refreshInterval: ${TEMPORAL_TLS_REFRESH_INTERVAL:-}
    expirationChecks:
      checkInterval: ${TEMPORAL_TLS_EXPIRATION_CHECKS_CHECK_INTERVAL:-}
      warningWindow: ${TEMPORAL_TLS_EXPIRATION_CHECKS_WARNING_WINDOW:-}
      errorWindow: ${TEMPORAL_TLS_EXPIRATION_CHECKS_ERROR_WINDOW:-}
    frontend:
      server:
        requireClientAuth: ${TEMPORAL_TLS_REQUIRE_CLIENT_AUTH:-}
        certFile: ${TEMPORAL_TLS_FRONTEND_CERT:-}
        certData: ${TEMPORAL_TLS_FRONTEND_CERT_DATA:-}
        keyFile: ${TEMPORAL_TLS_FRONTEND_KEY:-}
        keyData: ${TEMPORAL_TLS_FRONTEND_KEY_DATA:-}
        clientCaFiles:
          - ${TEMPORAL_TLS_CLIENT1_CA_CERT:-}
          - ${TEMPORAL_TLS_CLIENT2_CA_CERT:-}
        clientCaData:
          - ${TEMPORAL_TLS_CLIENT1_CA_CERT_DATA:-}
          - ${TEMPORAL_TLS_CLIENT2_CA_CERT_DATA:-}
    internode:
      server:
        requireClientAuth: ${TEMPORAL_TLS_REQUIRE_CLIENT_AUTH:-}
        certFile: ${TEMPORAL_TLS_SERVER_CERT:-}
        certData: ${TEMPORAL_TLS_SERVER_CERT_DATA:-}
        keyFile: ${TEMPORAL_TLS_SERVER_KEY:-}
        keyData: ${TEMPORAL_TLS_SERVER_KEY_DATA:-}
        clientCaFiles: [${TEMPORAL_TLS_SERVER_CA_CERT:-}]
        clientCaData: [${TEMPORAL_TLS_SERVER_CA_CERT_DATA:-}]
      client:
        serverName: ${TEMPORAL_TLS_INTERNODE_SERVER_NAME:-}
        disableHostVerification: ${TEMPORAL_TLS_INTERNODE_DISABLE_HOST_VERIFICATION:-}
        rootCaFiles: [${TEMPORAL_TLS_SERVER_CA_CERT:-}]
        rootCaData: [${TEMPORAL_TLS_SERVER_CA_CERT_DATA:-}]
clusterMetadata:
  clusterInformation:
    active:
      initialFailoverVersion: 1
      rpcAddress: ${CLUSTER_RPC_ADDRESS:-}
      httpAddress: ${CLUSTER_HTTP_ADDRESS:-}
{{ if env "DYNAMIC_CONFIG_FILE_PATH" }}
dynamicConfigClient:
  filepath: ${DYNAMIC_CONFIG_FILE_PATH}
{{ end }}
services:
{{ range split "FRONTEND,HISTORY,MATCHING,WORKER" "," }}
  {{ lower . }}:
    rpc:
      bindOnIP: ${BIND_ON_IP:-}
      grpcPort: {{ print . "_GRPC_PORT" | env }}
      membershipPort: {{ print . "_MEMBERSHIP_PORT" | env }}
  {{ if eq . "FRONTEND" }}
      httpPort: ${FRONTEND_HTTP_PORT:-7243}
  {{ end }}
{{ end }}
