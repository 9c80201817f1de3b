authorizer: default
claimMapper: default
# Each issuer matches the subject of a trusted CA, so the clients' CA cannot issue an operator or a peer.
clusterIssuer: "@peer_cas@"
@issuers@
certificates:
  - { name: "CN=operator", issuer: "@cluster_ca@", permissions: ["temporal-system:admin"] }
  @client_rules@
  @gateway_rule@
  # A peer forwards clients' calls under its own certificate. It reaches only the namespaces that
  # it shares, and only while it is registered.
  - { name: ".*", issuer: "@cluster_ca@", peer: true, permissions: ["temporal-system:write"] }
