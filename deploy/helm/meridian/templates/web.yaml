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
---
apiVersion: v1
kind: Service
metadata: {{- include "meridian.metadata" (list . "web") | nindent 2 }}
spec:
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: http, port: 8080, targetPort: http }
{{- end }}
