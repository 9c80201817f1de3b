{{- define "meridian.clusterName" -}}
{{ .Values.server.config.clusterMetadata.currentClusterName | default "active" }}
{{- end }}

{{- define "meridian.passwordVariable" -}}
PASSWORD_{{ regexReplaceAll "[^A-Z0-9]" (upper .) "_" }}
{{- end }}

{{/* The persistence section, without the keys that only the chart reads. */}}
{{- define "meridian.persistence" -}}
{{- $persistence := deepCopy .Values.server.config.persistence }}
{{- if not (hasKey $persistence.datastores $persistence.defaultStore) }}
{{- fail (printf "set server.config.persistence.datastores.%s; the chart installs no database" $persistence.defaultStore) }}
{{- end }}
{{- range $name, $store := $persistence.datastores }}
{{- range $kind, $options := $store }}
{{- if $options.existingSecret }}
{{- $_ := set $options "password" (printf "${%s}" (include "meridian.passwordVariable" $name)) }}
{{- else if $options.password }}
{{- $_ := set $options "password" (replace "$" "$$" $options.password) }}
{{- end }}
{{- $_ := set $store $kind (omit $options "existingSecret" "secretKey" "createDatabase" "manageSchema") }}
{{- end }}
{{- end -}}
persistence: {{- toYaml $persistence | nindent 2 }}
{{- end }}

{{- define "meridian.keyPair" -}}
certFile: /etc/meridian/{{ . }}/tls.crt, keyFile: /etc/meridian/{{ . }}/tls.key
{{- end }}

{{/* These take a group's name and its values. */}}
{{- define "meridian.revocationList" -}}
{{ if (last .).revocationList }}, crlFiles: [/etc/meridian/{{ first . }}/ca.crl]{{ end }}
{{- end }}

{{- define "meridian.mutualTls" -}}
{ {{ include "meridian.keyPair" (first .) }}, requireClientAuth: true, clientCaFiles: [/etc/meridian/{{ first . }}/ca.crt]{{ include "meridian.revocationList" . }} }
{{- end }}

{{/* Takes the root context, or its Values and `isConsole`. */}}
{{- define "meridian.config" -}}
{{- $server := .Values.server -}}
{{- $isConsole := hasKey . "isConsole" -}}
{{- /* In a pod whose address is IPv6, the server treats 0.0.0.0 as `::`. */ -}}
{{- $bind := printf "${BIND_ON_IP:-%s}" (empty $server.dualStack | ternary "0.0.0.0" "::") -}}
{{- if .Values.valuesDigest -}}
{{- /* A pod reloads only a file that has its own line here, so an old pod never reports newer values. */ -}}
# image and volumes: {{ print (toJson $server.image) (include "meridian.backupAccess" .) | sha256sum }}
{{ end -}}
log: { level: {{ quote $server.config.logLevel }}, format: json }
{{ include "meridian.persistence" . }}
global:
  membership: { broadcastAddress: "${POD_IP}" }
  {{- if and .Values.valuesDigest $server.config.authorization }}
  {{- /* A server reloads `certificates` and `issuers` only if each begins a line. */}}
  authorization:
    {{- range $key, $value := $server.config.authorization }}
    {{ $key }}: {{ toJson $value }}
    {{- end }}
  {{- else }}
  authorization: {{ toJson $server.config.authorization }}
  {{- end }}
  metrics:
    prometheus: { listenAddress: "{{ $bind }}:9090" }
    statsd: {{ toJson $server.config.metrics.statsd }}
  tls:
    {{- if $server.tls.internode }}
    internode:
      server: {{ include "meridian.mutualTls" (list "internode" $server.tls.internode) }}
      client: { serverName: internode, rootCaFiles: [/etc/meridian/internode/ca.crt] }
    {{- end }}
    {{- if $isConsole }}
    frontend:
      server: {{ include "meridian.mutualTls" (list "peer" $server.tls.peer) }}
    {{- else if $server.tls.frontend.requireClientAuth }}
    frontend:
      server: {{ include "meridian.mutualTls" (list "frontend" $server.tls.frontend) }}
    {{- else if $server.tls.frontend }}
    frontend:
      server: { {{ include "meridian.keyPair" "frontend" }} }
    {{- end }}
    {{- if $server.tls.peer }}
    {{- if not $isConsole }}
    peer:
      server: {{ include "meridian.mutualTls" (list "peer" $server.tls.peer) }}
    {{- end }}
    remoteClusters:
      "*":
        client: { {{ include "meridian.keyPair" "peer" }}, rootCaFiles: [/etc/meridian/peer/ca.crt]{{ include "meridian.revocationList" (list "peer" $server.tls.peer) }} }
    {{- end }}
services:
  frontend:
    rpc:
      bindOnIP: "{{ $bind }}"
      httpPort: 7243
      {{- if and $server.tls.peer (not $isConsole) }}
      peerPort: 7237
      {{- end }}
  {{- range list "history" "matching" "worker" }}
  {{ . }}: { rpc: { bindOnIP: "${POD_IP}" } }
  {{- end }}
clusterMetadata: {{ toJson $server.config.clusterMetadata }}
dcRedirectionPolicy: {{ toJson $server.config.dcRedirectionPolicy }}
archival: {{ include "meridian.archival" . }}
{{- with .Values.valuesDigest }}
{{- /* In this place, the comment is part of a section that the server reloads. */}}
# valuesDigest: {{ . }}
{{- end }}
namespaceDefaults: {{ toJson $server.namespaceDefaults }}
dynamicConfigClient: { filepath: /etc/meridian/settings/settings.yaml }
{{- end }}

{{/*
The checksum whose change replaces the pods. With valuesDigest, it omits the lines that the servers
reload, because `meridian pair apply` then finds a pod that has not reloaded them.
*/}}
{{- define "meridian.configChecksum" -}}
{{- $config := include "meridian.config" . -}}
{{- if .Values.valuesDigest -}}
{{- $config = regexReplaceAll "(?m)^ *(certificates|issuers|archival|# valuesDigest): .*\n" $config "" -}}
{{- end -}}
{{ sha256sum $config }}
{{- end }}
