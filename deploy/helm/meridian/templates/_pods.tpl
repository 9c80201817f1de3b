{{- define "meridian.name" -}}
{{ .Values.fullnameOverride | default (contains "meridian" .Release.Name | ternary .Release.Name (print .Release.Name "-meridian")) | trunc 45 | trimSuffix "-" }}
{{- end }}

{{/* Takes the root context and a component. */}}
{{- define "meridian.labels" -}}
app.kubernetes.io/name: meridian
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Takes the root context and a component, which is also the suffix of the name. */}}
{{- define "meridian.metadata" -}}
name: {{ include "meridian.name" (first .) }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "meridian.labels" . | nindent 2 }}
{{- end }}

{{/* Takes the root context and a key of server.tls. */}}
{{- define "meridian.tlsSecret" -}}
{{ (get (first .).Values.server.tls (last .)).secretName | default (printf "%s-%s-tls" (include "meridian.name" (first .)) (last .)) }}
{{- end }}

{{- define "meridian.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "meridian.name" .) "default") }}
{{- end }}

{{- define "meridian.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
securityContext: {{ toJson .Values.server.securityContext }}
{{- end }}

{{/* Takes the root context and a top-level key of the values, which is also the component. */}}
{{- define "meridian.podMetadata" -}}
{{- $values := get (first .).Values (last .) -}}
labels: {{ merge (include "meridian.labels" . | fromYaml) ($values.podLabels | default dict) | toJson }}
annotations: {{ $values.podAnnotations | default dict | toJson }}
{{- end }}

{{- define "meridian.container" -}}
{{- $image := .Values.server.image -}}
image: "{{ required "set server.image.repository to an image built from deploy/image/Dockerfile" $image.repository }}:{{ $image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ $image.pullPolicy }}
securityContext:
  runAsNonRoot: true
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "meridian.env" -}}
- name: POD_IP
  valueFrom: { fieldRef: { fieldPath: status.podIP } }
{{- range $name, $store := .Values.server.config.persistence.datastores }}
{{- range $store }}
{{- if .existingSecret }}
- name: {{ include "meridian.passwordVariable" $name }}
  valueFrom:
    secretKeyRef: { name: {{ quote .existingSecret }}, key: {{ .secretKey | default "password" | quote }} }
{{- end }}
{{- end }}
{{- end }}
{{- range .Values.server.additionalEnv }}
- {{ toJson . }}
{{- end }}
{{- end }}
