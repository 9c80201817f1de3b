{{- if include "meridian.hasCluster" . }}
{{- $frontend := .Values.server.frontend }}
apiVersion: v1
kind: Service
metadata: {{- include "meridian.metadata" (list . "frontend") | nindent 2 }}
  annotations: {{ toJson $frontend.service.annotations }}
spec:
  {{- include "meridian.exposure" $frontend.service | nindent 2 }}
  {{- if .Values.server.dualStack }}
  ipFamilyPolicy: PreferDualStack
  {{- end }}
  selector: {{- include "meridian.labels" (list . "frontend") | nindent 4 }}
  ports:
    - { name: grpc, port: {{ $frontend.service.port }}, targetPort: grpc{{ with $frontend.service.nodePort }}, nodePort: {{ . }}{{ end }} }
    - { name: http, port: {{ $frontend.service.httpPort }}, targetPort: http }
    {{- with $frontend.service.healthPort }}
    - { name: health, port: {{ . }}, targetPort: metrics{{ with $frontend.service.healthNodePort }}, nodePort: {{ . }}{{ end }} }
    {{- end }}
{{- if .Values.server.tls.peer }}
---
apiVersion: v1
kind: Service
metadata: {{- include "meridian.metadata" (list . "peer") | nindent 2 }}
  annotations: {{ toJson $frontend.peerService.annotations }}
spec:
  {{- include "meridian.exposure" $frontend.peerService | nindent 2 }}
  {{- if .Values.server.dualStack }}
  ipFamilyPolicy: PreferDualStack
  {{- end }}
  selector: {{- include "meridian.labels" (list . "frontend") | nindent 4 }}
  ports:
    - { name: peer, port: {{ $frontend.peerService.port }}, targetPort: peer{{ with $frontend.peerService.nodePort }}, nodePort: {{ . }}{{ end }} }
{{- end }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "meridian.metadata" (list . "metrics") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/instance: {{ quote .Release.Name }}
    meridian/server: "true"
  ports:
    - { name: metrics, port: 9090, targetPort: metrics }
