# Adds a witness to compose.yaml. See docs/guides/automatic-failover.md.
#   docker compose -f compose.yaml -f automatic-failover.yaml up
x-with-witness: &with-witness
  environment: { LIVE_SETTINGS: /etc/meridian/witness-settings.yaml }
  volumes: [./witness-settings.yaml:/etc/meridian/witness-settings.yaml:ro]

services:
  certs:
    command: certs issue --dir /var/lib/meridian --clusters west,east,witness
  west: *with-witness
  west-console: *with-witness
  east: *with-witness
  east-console: *with-witness
  witness:
    image: meridian
    pull_policy: never
    read_only: true
    cap_drop: [ALL]
    restart: on-failure
    command: >-
      witness --listen 0.0.0.0:7230 --data /var/lib/meridian/witness.db
      --tls-cert /certs/witness.pem --tls-key /certs/witness.key --tls-client-ca /certs/ca.pem
      --allow west,east
    volumes: [witness:/var/lib/meridian, certs:/certs:ro]
    depends_on:
      certs: { condition: service_completed_successfully }

volumes:
  witness:
