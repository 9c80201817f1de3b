# The live settings that automatic-failover.yaml mounts.
system.witnessAddress:
  - value: witness:7230
