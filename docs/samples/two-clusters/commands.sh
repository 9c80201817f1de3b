# Connects the two clusters, registers a global namespace and switches it over.
# Run it in this directory, with `meridian` on the PATH, after starting both servers:
#
#   meridian certs issue --dir certs --clusters west,east
#   meridian server --config west.yaml
#   meridian server --config east.yaml
export TEMPORAL_TLS_SERVER_CA_CERT_PATH=certs/ca.pem
export TEMPORAL_TLS_CLIENT_CERT_PATH=certs/operator.pem
export TEMPORAL_TLS_CLIENT_KEY_PATH=certs/operator.key
meridian cluster upsert --address 127.0.0.1:7233 --frontend-address 127.0.0.1:7333
meridian cluster upsert --address 127.0.0.1:7333 --frontend-address 127.0.0.1:7233
meridian cluster list --address 127.0.0.1:7233
meridian namespace register --address 127.0.0.1:7233 --namespace orders --clusters west,east --active-cluster west
# The status is unknown, and the command exits with 1, until east has received the namespace.
until meridian replication status --address 127.0.0.1:7233; do sleep 1; done
meridian namespace switchover --address 127.0.0.1:7233 --namespace orders --to east --max-pause 5s --dry-run
meridian namespace switchover --address 127.0.0.1:7233 --namespace orders --to east --max-pause 5s
meridian dlq list --address 127.0.0.1:7333
