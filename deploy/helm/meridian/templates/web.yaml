{{- $web := .Values.web }}
{{- if $web.enabled }}
{{- $labels := include "meridian.labels" (list . "web") }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "meridian.metadata" (list . "web") | nindent 2 }}
spec:
  replicas: {{ $web.replicaCount }}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata: {{- include "meridian.podMetadata" (list . "web") | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      {{- with pick $web "nodeSelector" "tolerations" "affinity" "priorityClassName" "securityContext" }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      volumes: {{ toJson $web.additionalVolumes }}
      initContainers: {{ toJson $web.additionalInitContainers }}
      containers:
        - name: web
          image: "{{ $web.image.repository }}:{{ $web.image.tag }}"
          imagePullPolicy: {{ $web.image.pullPolicy }}
          resources: {{ toJson $web.resources }}
          volumeMounts: {{ toJson $web.additionalVolumeMounts }}
          env:
            - name: TEMPORAL_ADDRESS
              value: {{ include "meridian.name" . }}-frontend:{{ .Values.server.frontend.service.port }}
            {{- range $web.additionalEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: http, containerPort: 8080 }
          readinessProbe:
            tcpSocket: { port: http }
{{- /* `helm upgrade --reuse-values` from an earlier chart has no web.service. */}}
{{- $service := $web.service | default dict }}
---
apiVersion: v1
kind: Service
metadata: {{- include "meridian.metadata" (list . "web") | nindent 2 }}
  annotations: {{ toJson ($service.annotations | default dict) }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  {{- with $service.loadBalancerIP }}
  loadBalancerIP: {{ quote . }}
  {{- end }}
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: http, port: {{ $service.port | default 8080 }}, targetPort: http{{ with $service.nodePort }}, nodePort: {{ . }}{{ end }} }
{{- end }}
