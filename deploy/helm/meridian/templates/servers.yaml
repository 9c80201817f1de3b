{{- if include "meridian.hasCluster" . }}
{{- $server := .Values.server }}
{{- $backups := include "meridian.backupAccess" . | fromJson }}
{{- $all := list "frontend" "history" "matching" "worker" }}
{{- $components := $server.singleProcess | ternary (list "frontend") $all }}
{{- range $service := ($server.console).enabled | default false | ternary (append $components "console") $components }}
{{- $isConsole := eq $service "console" }}
{{- $values := deepCopy $server }}
{{- range $key, $value := get $server $service }}
{{- $_ := set $values $key $value }}
{{- end }}
{{- $labels := include "meridian.labels" (list $ $service) }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "meridian.metadata" (list $ $service) | nindent 2 }}
spec:
  replicas: {{ $isConsole | ternary 1 $values.replicaCount }}
  minReadySeconds: {{ $values.minReadySeconds }}
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      {{- /* The console is not scraped, because its metrics would hide the loss of all frontends. */}}
      labels: {{- merge (fromYaml $labels) (dict "meridian/server" (toString (not $isConsole))) $values.podLabels | toYaml | nindent 8 }}
      annotations: {{- merge (dict "checksum/config" (include "meridian.configChecksum" $)) $values.podAnnotations | toYaml | nindent 8 }}
    spec:
      {{- include "meridian.pod" $ | nindent 6 }}
      {{- include "meridian.placement" (list $values $labels) | nindent 6 }}
      serviceAccountName: {{ include "meridian.serviceAccount" $ }}
      # 5 s to leave the load balancers, 20 s to drain, and a margin.
      terminationGracePeriodSeconds: 35
      initContainers: {{ toJson $values.additionalInitContainers }}
      containers:
        - name: meridian
          {{- include "meridian.container" $ | nindent 10 }}
          args:
            - server
            {{- if $isConsole }}
            - --config=/etc/meridian/config/console.yaml
            - --services=frontend
            {{- else }}
            - --config=/etc/meridian/config/meridian.yaml
            - --services={{ $server.singleProcess | ternary (join "," $all) $service }}
            {{- end }}
          env: {{- include "meridian.env" $ | nindent 12 }}
            {{- range $backups.env }}
            - {{ toJson . }}
            {{- end }}
          resources: {{ toJson $values.resources }}
          ports:
            - { name: metrics, containerPort: 9090 }
          {{- if $isConsole }}
            - { name: grpc, containerPort: 7233 }
            - { name: http, containerPort: 7243 }
          {{- else if eq $service "frontend" }}
            - { name: grpc, containerPort: 7233 }
            - { name: peer, containerPort: 7237 }
            - { name: http, containerPort: 7243 }
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          {{- end }}
          startupProbe:
            httpGet: { path: /health/live, port: metrics }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /health/live, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 3
          volumeMounts:
            - { name: config, mountPath: /etc/meridian/config }
            - { name: settings, mountPath: /etc/meridian/settings }
            {{- range $group, $tls := omit $server.tls "operator" }}
            {{- if $tls }}
            - { name: {{ $group }}, mountPath: /etc/meridian/{{ $group }} }
            {{- end }}
            {{- end }}
            {{- range concat $backups.mounts ($server.additionalVolumeMounts | default list) }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - { name: config, secret: { secretName: {{ include "meridian.name" $ }}-config } }
        - { name: settings, configMap: { name: {{ include "meridian.name" $ }}-settings } }
        {{- range $group, $tls := omit $server.tls "operator" }}
        {{- if $tls }}
        - { name: {{ $group }}, secret: { secretName: {{ include "meridian.tlsSecret" (list $ $group) }} } }
        {{- end }}
        {{- end }}
        {{- range concat $backups.volumes ($server.additionalVolumes | default list) }}
        - {{ toJson . }}
        {{- end }}
---
{{ include "meridian.disruptionBudget" (list $ $service $values.podDisruptionBudget) }}
{{- end }}
{{- end }}
