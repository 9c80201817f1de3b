# Live settings. See docs/reference/settings.md.
frontend.keepAliveTime: [{ value: 3s }]
frontend.keepAliveTimeout: [{ value: 5s }]
system.witnessAddress: [{ value: "witness.example.com:7230" }]
frontend.namespaceRPS: [{ value: 500 }]
