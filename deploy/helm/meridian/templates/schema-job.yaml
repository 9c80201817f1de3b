{{- define "meridian.schemaPod" -}}
{{- $server := .Values.server -}}
{{ include "meridian.pod" . }}
{{ pick $server "nodeSelector" "tolerations" | toYaml }}
{{- /* A hook runs before the chart has created its service account. */}}
{{- if not (and .Values.schema.useHelmHooks .Values.serviceAccount.create) }}
serviceAccountName: {{ include "meridian.serviceAccount" . }}
{{- end }}
restartPolicy: Never
containers:
  - name: schema
    {{- include "meridian.container" . | nindent 4 }}
    args: [schema, upgrade, --config=/etc/meridian/config/meridian.yaml]
    env: {{- include "meridian.env" . | nindent 6 }}
    resources: {{ toJson $server.resources }}
    volumeMounts: {{ append $server.additionalVolumeMounts (dict "name" "config" "mountPath" "/etc/meridian/config") | toJson }}
volumes: {{ append $server.additionalVolumes (dict "name" "config" "secret" (dict "secretName" (print (include "meridian.name" .) "-schema"))) | toJson }}
{{- end }}

{{- if .Values.schema.enabled }}
{{- $pod := include "meridian.schemaPod" . }}
{{- $config := include "meridian.persistence" . }}
{{- /* A job is immutable, so a changed one needs a new name. */}}
{{- $job := print "schema-" (print $pod $config | sha256sum | trunc 8) }}
{{- $hook := dict }}
{{- if .Values.schema.useHelmHooks }}
{{- $job = "schema" }}
{{- $hook = dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- end }}
apiVersion: v1
kind: Secret
metadata: {{- include "meridian.metadata" (list . "schema") | nindent 2 }}
  annotations: {{ merge (dict "helm.sh/hook-weight" "-1") $hook | toJson }}
stringData:
  meridian.yaml: | {{- $config | nindent 4 }}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "meridian.metadata" (list . $job) | nindent 2 }}
  annotations: {{ merge (dict) .Values.schema.jobAnnotations $hook | toJson }}
spec:
  template:
    spec: {{- $pod | nindent 6 }}
{{- end }}
