{{- if include "meridian.hasCluster" . }}
# A secret, because the configuration may contain passwords.
apiVersion: v1
kind: Secret
metadata: {{- include "meridian.metadata" (list . "config") | nindent 2 }}
stringData:
  meridian.yaml: | {{- include "meridian.config" . | nindent 4 }}
  {{- if (.Values.server.console).enabled }}
  {{- if not .Values.server.tls.peer }}
  {{- fail "server.console needs server.tls.peer, whose CA authenticates its users" }}
  {{- end }}
  console.yaml: | {{- include "meridian.config" (dict "Values" .Values "isConsole" true) | nindent 4 }}
  {{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "meridian.metadata" (list . "settings") | nindent 2 }}
data:
  settings.yaml: | {{- include "meridian.settings" . | nindent 4 }}
{{- end }}
