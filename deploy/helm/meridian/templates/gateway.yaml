{{- /* `helm upgrade --reuse-values` from an earlier chart has no such key. */}}
{{- $gateway := .Values.gateway | default dict }}
{{- if $gateway.enabled }}
{{- $labels := include "meridian.labels" (list . "gateway") }}
{{- $name := print (include "meridian.name" .) "-gateway" }}
{{- $secrets := dict }}
{{- with $gateway.tls }}
{{- $_ := set $secrets "clients" (.secretName | default (empty .issuerRef | ternary "" (print $name "-tls")) | required "set gateway.tls.secretName or gateway.tls.issuerRef") }}
{{- end }}
{{- with $gateway.clusterTls }}
{{- $_ := set $secrets "clusters" (.secretName | default (empty .issuerRef | ternary "" (print $name "-cluster-tls")) | required "set gateway.clusterTls.secretName or gateway.clusterTls.issuerRef") }}
{{- end }}
{{- with $gateway.tokenSecretName }}
{{- $_ := set $secrets "token" . }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "meridian.metadata" (list . "gateway") | nindent 2 }}
spec:
  replicas: {{ $gateway.replicaCount }}
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      {{- /* The service for metrics selects this label. */}}
      labels: {{ merge (fromYaml $labels) (dict "meridian/server" "true") $gateway.podLabels | toJson }}
      annotations: {{ toJson $gateway.podAnnotations }}
    spec:
      {{- include "meridian.pod" . | nindent 6 }}
      {{- include "meridian.placement" (list $gateway $labels) | nindent 6 }}
      # 5 s to leave the load balancers, 25 s to drain, and a margin.
      terminationGracePeriodSeconds: 35
      containers:
        - name: gateway
          {{- include "meridian.container" . | nindent 10 }}
          args:
            - gateway
            - {{ join "," $gateway.clusters | required "set gateway.clusters to the frontends of all clusters" | print "--cluster=" | quote }}
            {{- $ip := .Values.server.dualStack | ternary "[::]" "0.0.0.0" }}
            - --listen={{ $ip }}:7240
            - --http-listen={{ $ip }}:7241
            - --metrics-listen={{ $ip }}:9090
            {{- with $gateway.tls }}
            - --tls-cert=/etc/meridian/clients/tls.crt
            - --tls-key=/etc/meridian/clients/tls.key
            {{- if .requireClientAuth }}
            - --client-ca=/etc/meridian/clients/ca.crt
            {{- end }}
            {{- end }}
            {{- with $gateway.clusterTls }}
            - --cluster-ca=/etc/meridian/clusters/ca.crt
            {{- if dig "clientCertificate" true . }}
            - --cluster-cert=/etc/meridian/clusters/tls.crt
            - --cluster-key=/etc/meridian/clusters/tls.key
            {{- end }}
            {{- if .revocationList }}
            - --cluster-crl=/etc/meridian/clusters/ca.crl
            {{- end }}
            {{- end }}
            {{- if $gateway.tokenSecretName }}
            - --token-file=/etc/meridian/token/token
            {{- end }}
            {{- range $gateway.additionalArgs }}
            - {{ quote . }}
            {{- end }}
          {{- /* In a cluster's release the servers report the digest, which need not replace a pod. */}}
          {{- if and .Values.valuesDigest (not (include "meridian.hasCluster" .)) }}
          env: [{ name: MERIDIAN_VALUES_DIGEST, value: {{ quote .Values.valuesDigest }} }]
          {{- end }}
          resources: {{ toJson $gateway.resources }}
          ports:
            - { name: grpc, containerPort: 7240 }
            - { name: http, containerPort: 7241 }
            - { name: metrics, containerPort: 9090 }
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          livenessProbe:
            httpGet: { path: /health/live, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 3
          volumeMounts:
            {{- range $name, $_ := $secrets }}
            - { name: {{ $name }}, mountPath: /etc/meridian/{{ $name }} }
            {{- end }}
      volumes:
        {{- range $name, $secret := $secrets }}
        - { name: {{ $name }}, secret: { secretName: {{ quote $secret }} } }
        {{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "meridian.metadata" (list . "gateway") | nindent 2 }}
  annotations: {{ toJson $gateway.service.annotations }}
spec:
  {{- include "meridian.exposure" $gateway.service | nindent 2 }}
  {{- if .Values.server.dualStack }}
  ipFamilyPolicy: PreferDualStack
  {{- end }}
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: grpc, port: {{ $gateway.service.port }}, targetPort: grpc{{ with $gateway.service.nodePort }}, nodePort: {{ . }}{{ end }} }
    - { name: http, port: {{ $gateway.service.httpPort }}, targetPort: http }
---
{{ include "meridian.disruptionBudget" (list . "gateway" $gateway.podDisruptionBudget) }}
{{- end }}
