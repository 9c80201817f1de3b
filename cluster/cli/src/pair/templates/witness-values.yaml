# The witness, generated from pair.toml. It needs the secret in secrets.json.
@digest@
@pair_id@
server:
  enabled: false
  @image@
witness:
  enabled: true
  allow: @sites@
  service: { type: LoadBalancer, port: @port@@dns_annotation@ }    # @host@ must lead here
  tls: { secretName: witness-tls, revocationList: true }
