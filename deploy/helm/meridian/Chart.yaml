apiVersion: v2
name: meridian
description: A cluster, gateways or a witness of Meridian, a Temporal-compatible server with replication and failover
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.30.0-0"
