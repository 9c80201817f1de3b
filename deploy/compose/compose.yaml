# Two replicating clusters for development, each with PostgreSQL, the console and Temporal's Web UI,
# behind a gateway and HAProxy, and a witness. See docs/guides/containers.md.
#   docker compose --profile armed up --detach
name: meridian

x-meridian: &meridian
  image: meridian
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  volumes:
    - certs:/var/lib/meridian:ro
    - ./cluster.yaml:/etc/meridian/cluster.yaml:ro
    - ./witness-settings.yaml:/etc/meridian/witness-settings.yaml:ro

x-server: &server
  <<: *meridian
  restart: on-failure
  stop_grace_period: 30s
  healthcheck:
    test: [CMD, meridian, namespace, list]
    interval: 5s
    start_period: 2m

x-server-environment: &server-environment
  TEMPORAL_SERVER_CONFIG_FILE_PATH: /etc/meridian/cluster.yaml
  LIVE_SETTINGS: /etc/meridian/witness-settings.yaml
  SKIP_DEFAULT_NAMESPACE_CREATION: "true"
  POSTGRES_PWD: &password ${POSTGRES_PASSWORD:-meridian}

# A console shares its server's network, because the internal services listen on loopback.
x-console: &console
  <<: *meridian
  restart: on-failure

x-console-environment: &console-environment
  TEMPORAL_SERVICES: frontend
  SKIP_SCHEMA_SETUP: "true"

x-operator: &operator
  <<: *meridian
  environment:
    TEMPORAL_ADDRESS: west:7237
    TEMPORAL_TLS_SERVER_CA_CERT_PATH: /var/lib/meridian/ca.pem
    TEMPORAL_TLS_CLIENT_CERT_PATH: /var/lib/meridian/operator.pem
    TEMPORAL_TLS_CLIENT_KEY_PATH: /var/lib/meridian/operator.key

x-pairing: &pairing
  <<: *operator
  depends_on:
    west: { condition: service_healthy }
    east: { condition: service_healthy }

x-postgres: &postgres
  image: postgres:17
  environment: { POSTGRES_USER: meridian, POSTGRES_PASSWORD: *password }

services:
  certs:
    <<: *meridian
    command: certs issue --dir /var/lib/meridian --clusters west,east,witness
    volumes: [certs:/var/lib/meridian]

  witness:
    <<: *meridian
    restart: on-failure
    command: >-
      witness --listen 0.0.0.0:7230 --data /var/lib/meridian/witness.db
      --tls-cert /certs/witness.pem --tls-key /certs/witness.key --tls-client-ca /certs/ca.pem
      --allow west,east
    volumes: [witness:/var/lib/meridian, certs:/certs:ro]
    depends_on:
      certs: { condition: service_completed_successfully }

  west-db:
    <<: *postgres
    volumes: [west-db:/var/lib/postgresql/data]
  west:
    <<: *server
    environment: &west-environment { <<: *server-environment, CLUSTER: west, INITIAL_FAILOVER_VERSION: "1" }
    ports: ["127.0.0.1:7233:7233", "127.0.0.1:7240:7240", "127.0.0.1:7243:7243"]
    depends_on:
      certs: { condition: service_completed_successfully }
      west-db: { condition: service_started }
  west-console:
    <<: *console
    environment: { <<: [*west-environment, *console-environment], CONSOLE_GRPC_PORT: "7240" }
    network_mode: service:west
    depends_on:
      west: { condition: service_healthy, restart: true }
  west-pairing:
    <<: *pairing
    command: cluster upsert --address west:7237 --frontend-address east:7237 --unless-registered east
  west-ui:
    image: temporalio/ui
    environment: { TEMPORAL_ADDRESS: "west:7233" }
    ports: ["127.0.0.1:8080:8080"]

  east-db:
    <<: *postgres
    volumes: [east-db:/var/lib/postgresql/data]
  east:
    <<: *server
    environment: &east-environment { <<: *server-environment, CLUSTER: east, INITIAL_FAILOVER_VERSION: "2" }
    ports: ["127.0.0.1:7333:7233", "127.0.0.1:7340:7340", "127.0.0.1:7343:7243"]
    depends_on:
      certs: { condition: service_completed_successfully }
      east-db: { condition: service_started }
  east-console:
    <<: *console
    environment: { <<: [*east-environment, *console-environment], CONSOLE_GRPC_PORT: "7340" }
    network_mode: service:east
    depends_on:
      east: { condition: service_healthy, restart: true }
  east-pairing:
    <<: *pairing
    command: cluster upsert --address east:7237 --frontend-address west:7237 --unless-registered west
  east-ui:
    image: temporalio/ui
    environment: { TEMPORAL_ADDRESS: "east:7233" }
    ports: ["127.0.0.1:8180:8080"]

  # Sends each call to the cluster in which its namespace is active.
  gateway:
    <<: *meridian
    volumes: []
    restart: on-failure
    stop_grace_period: 30s
    command: gateway --cluster west:7233,east:7233 --listen 0.0.0.0:7440 --http-listen 0.0.0.0:7441
    ports: ["127.0.0.1:7440:7440", "127.0.0.1:7441:7441"]

  # Sends each connection to the cluster in which one namespace is active.
  balancer:
    image: haproxy:2.6
    restart: on-failure
    cap_drop: [ALL]
    environment: { NAMESPACE: "${NAMESPACE:-orders}" }
    volumes: [../haproxy/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro]
    ports: ["127.0.0.1:7433:7233"]

  # These three register the namespace and arm its automatic failover. They are separate because the
  # image has no shell. They need the profile, so that a plain `up` never changes a namespace.
  register:
    <<: *operator
    profiles: [armed]
    command: pair connect --also east:7237 --namespace ${NAMESPACE:-orders}
    depends_on:
      west-pairing: { condition: service_completed_successfully }
      east-pairing: { condition: service_completed_successfully }
  make-synchronous:
    <<: *operator
    profiles: [armed]
    command: namespace update --namespace ${NAMESPACE:-orders} --durability sync
    depends_on:
      register: { condition: service_completed_successfully }
  arm:
    <<: *operator
    profiles: [armed]
    command: auto enable --namespace ${NAMESPACE:-orders}
    depends_on:
      make-synchronous: { condition: service_completed_successfully }
      witness: { condition: service_started }

  # docker compose run --rm operator replication status
  operator:
    <<: *operator
    profiles: [operator]
    command: --help

volumes:
  certs:
  witness:
  west-db:
  east-db:
