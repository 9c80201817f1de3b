{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "meridian.serviceAccount" . }}
  namespace: {{ quote .Release.Namespace }}
  annotations: {{ toJson .Values.serviceAccount.extraAnnotations }}
{{- end }}
