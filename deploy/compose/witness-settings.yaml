# The live settings of both clusters in compose.yaml.
system.witnessAddress:
  - value: witness:7230
