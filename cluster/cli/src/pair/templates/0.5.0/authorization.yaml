authorizer: default
claimMapper: default
certificates:
  - { name: "CN=operator", permissions: ["temporal-system:admin"] }
  - { name: "CN=client", permissions: ["@namespace@:write"] }
  # The peer forwards clients' calls under its own certificate. While it is registered, it reaches
  # only the workflows of shared namespaces, so delete this rule before you remove it.
  - { name: "CN=@peer@", permissions: ["temporal-system:write"] }
