# Add this to both west.yaml and east.yaml. See docs/guides/automatic-failover.md.
server:
  dynamicConfig:
    # etcd or `meridian witness`, outside both clusters. Pods present their `peer` certificate.
    system.witnessAddress:
      - value: witness.example.com:7230
