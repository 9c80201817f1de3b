# Merge these keys into the configuration of the Temporal cluster, and keep its other keys. Copy this
# folder to /etc/temporal/meridian on each of its hosts, then restart its processes one at a time.
global:
  tls:
    refreshInterval: 1m
    remoteClusters:
      "@host@":
        # Temporal presents the certificate in `server` when it calls this host.
        server:
          certFile: /etc/temporal/meridian/temporal.pem
          keyFile: /etc/temporal/meridian/temporal.key
          requireClientAuth: true
        client:
          serverName: "@host@"
          rootCaFiles: [/etc/temporal/meridian/ca.pem]
clusterMetadata:
  enableGlobalNamespace: true
  failoverVersionIncrement: @increment@
dcRedirectionPolicy: { policy: all-apis-forwarding }
