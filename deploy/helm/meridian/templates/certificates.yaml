{{- $frontend := print (include "meridian.name" .) "-frontend" }}
{{- $names := dict
  "internode" (list "internode")
  "frontend" (list $frontend (printf "%s.%s.svc" $frontend .Release.Namespace))
  "peer" (concat (list (include "meridian.clusterName" .)) (.Values.server.console.enabled | ternary (list "localhost") list))
  "operator" (list "operator") }}
{{- range $group, $tls := .Values.server.tls }}
{{- if $tls.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "meridian.metadata" (list $ $group) | nindent 2 }}
spec:
  secretName: {{ include "meridian.tlsSecret" (list $ $group) }}
  issuerRef: {{ toJson $tls.issuerRef }}
  commonName: {{ get $names $group | first | quote }}
  dnsNames: {{ concat (get $names $group) ($tls.dnsNames | default list) | toJson }}
  ipAddresses: {{ $tls.ipAddresses | default list | toJson }}
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always }
{{- end }}
{{- end }}
