# The witness of west.yaml and east.yaml. Install it in a third location.
server:
  enabled: false
witness:
  enabled: true
  allow: [west, east]
  service: { type: LoadBalancer }
  tls:
    issuerRef: { name: meridian-peers }
    dnsNames: [witness.example.com]
