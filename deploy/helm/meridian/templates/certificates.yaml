{{- /* Takes the root context, a component, its TLS values, and the names that it always needs. */}}
{{- define "meridian.certificate" }}
{{- if .tls.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "meridian.metadata" (list .root .component) | nindent 2 }}
spec:
  secretName: {{ .tls.secretName | default (printf "%s-%s-tls" (include "meridian.name" .root) .component) }}
  issuerRef: {{ toJson .tls.issuerRef }}
  commonName: {{ first .names | quote }}
  dnsNames: {{ concat .names (.tls.dnsNames | default list) | toJson }}
  ipAddresses: {{ .tls.ipAddresses | default list | toJson }}
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always }
{{- end }}
{{- end }}

{{- if include "meridian.hasCluster" . }}
{{- $frontend := print (include "meridian.name" .) "-frontend" }}
{{- $names := dict
  "internode" (list "internode")
  "frontend" (list $frontend (printf "%s.%s.svc" $frontend .Release.Namespace))
  "peer" (concat (list (include "meridian.clusterName" .)) ((.Values.server.console).enabled | default false | ternary (list "localhost") list))
  "operator" (list "operator") }}
{{- range $group, $tls := .Values.server.tls }}
{{- include "meridian.certificate" (dict "root" $ "component" $group "tls" $tls "names" (get $names $group)) }}
{{- end }}
{{- end }}

{{- $gateway := .Values.gateway | default dict }}
{{- if $gateway.enabled }}
{{- $service := print (include "meridian.name" .) "-gateway" }}
{{- $names := list "gateway" $service (printf "%s.%s.svc" $service .Release.Namespace) }}
{{- include "meridian.certificate" (dict "root" . "component" "gateway" "tls" ($gateway.tls | default dict) "names" $names) }}
{{- include "meridian.certificate" (dict "root" . "component" "gateway-cluster" "tls" ($gateway.clusterTls | default dict) "names" (list "gateway")) }}
{{- end }}

{{- $witness := .Values.witness | default dict }}
{{- if $witness.enabled }}
{{- include "meridian.certificate" (dict "root" . "component" "witness" "tls" $witness.tls "names" (list "witness")) }}
{{- end }}
