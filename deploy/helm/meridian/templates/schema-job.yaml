{{- define "meridian.schemaPod" -}}
{{- $server := .root.Values.server -}}
{{ include "meridian.pod" .root }}
{{ pick $server "nodeSelector" "tolerations" "priorityClassName" | toYaml }}
serviceAccountName: {{ .account }}
restartPolicy: Never
initContainers: {{ toJson $server.additionalInitContainers }}
containers:
  - name: schema
    {{- include "meridian.container" .root | nindent 4 }}
    args: [schema, upgrade, --config=/etc/meridian/config/meridian.yaml]
    env: {{- include "meridian.env" .root | nindent 6 }}
    resources: {{ .root.Values.schema.resources | default $server.resources | toJson }}
    volumeMounts: {{ append $server.additionalVolumeMounts (dict "name" "config" "mountPath" "/etc/meridian/config") | toJson }}
volumes: {{ append $server.additionalVolumes (dict "name" "config" "secret" (dict "secretName" (print (include "meridian.name" .root) "-" .secret))) | toJson }}
{{- end }}

{{- if and .Values.schema.enabled (include "meridian.hasCluster" .) }}
{{- $account := include "meridian.serviceAccount" . }}
{{- /* A hook runs before the release's other objects exist, so a job that may need one is no hook. */}}
{{- $needsAccount := and .Values.serviceAccount.create (not (lookup "v1" "ServiceAccount" .Release.Namespace $account)) }}
{{- $needsObjects := and .Values.extraObjects .Release.IsInstall }}
{{- range .Values.server.config.persistence.datastores }}
{{- range . }}
{{- if and $.Values.extraObjects .existingSecret (not (lookup "v1" "Secret" $.Release.Namespace .existingSecret)) }}
{{- $needsObjects = true }}
{{- end }}
{{- end }}
{{- end }}
{{- $isCustomHook := hasKey .Values.schema.jobAnnotations "helm.sh/hook" }}
{{- $isHook := and .Values.schema.useHelmHooks (or $isCustomHook (not (or $needsAccount $needsObjects))) }}
{{- $hook := dict }}
{{- $secret := "schema" }}
{{- if $isHook }}
{{- $hook = dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- /* Helm refuses to adopt the secret that a failed hook leaves, so the names differ. */}}
{{- $secret = "schema-hook" }}
{{- if $needsAccount }}
{{- $account = "default" }}
{{- end }}
{{- end }}
{{- $metadata := include "meridian.podMetadata" (list . "schema") }}
{{- $pod := include "meridian.schemaPod" (dict "root" . "account" $account "secret" $secret) }}
{{- $config := include "meridian.persistence" . }}
{{- /* A job is immutable, so a changed one needs a new name. */}}
{{- $job := empty $hook | ternary (print "schema-" (print $metadata $pod $config | sha256sum | trunc 8)) "schema" }}
apiVersion: v1
kind: Secret
metadata: {{- include "meridian.metadata" (list . $secret) | nindent 2 }}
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
    metadata: {{- $metadata | nindent 6 }}
    spec: {{- $pod | nindent 6 }}
{{- end }}
