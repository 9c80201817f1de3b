{{- $metrics := .Values.server.metrics }}
{{- if $metrics.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- merge (include "meridian.metadata" (list . "metrics") | fromYaml) (dict "labels" $metrics.serviceMonitor.additionalLabels) | toYaml | nindent 2 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "meridian.labels" (list . "metrics") | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ $metrics.serviceMonitor.interval }}
      # Otherwise the Kubernetes namespace replaces Meridian's `namespace` label.
      honorLabels: true
{{- end }}
{{- if $metrics.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- merge (include "meridian.metadata" (list . "alerts") | fromYaml) (dict "labels" $metrics.prometheusRule.additionalLabels) | toYaml | nindent 2 }}
spec: {{- .Files.Get "alerts.yaml" | replace "runbook_url: docs" (print "runbook_url: " (trimSuffix "/" $metrics.prometheusRule.docsUrl)) | nindent 2 }}
{{- end }}
