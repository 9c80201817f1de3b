{{- define "meridian.pairingPod" -}}
{{- $server := .root.Values.server -}}
{{ include "meridian.pod" .root }}
{{ pick $server "nodeSelector" "tolerations" "priorityClassName" | toYaml }}
serviceAccountName: {{ include "meridian.serviceAccount" .root }}
restartPolicy: OnFailure
containers:
  - name: pairing
    {{- include "meridian.container" .root | nindent 4 }}
    args:
      - cluster
      - upsert
      - --unless-registered={{ .name }}
      - --frontend-address={{ .address }}
      - --address={{ include "meridian.name" .root }}-peer:{{ $server.frontend.peerService.port }}
      - --tls-server-name={{ include "meridian.clusterName" .root }}
      - --tls-ca-path=/etc/meridian/operator/ca.crt
      - --tls-cert-path=/etc/meridian/operator/tls.crt
      - --tls-key-path=/etc/meridian/operator/tls.key
      - --reason=pairing job
    resources: {{ toJson $server.resources }}
    volumeMounts:
      - { name: operator, mountPath: /etc/meridian/operator }
volumes:
  - { name: operator, secret: { secretName: {{ include "meridian.tlsSecret" (list .root "operator") }} } }
{{- end }}

{{- range $name, $address := .Values.pairing.peers }}
{{- if not (and $.Values.server.tls.peer $.Values.server.tls.operator) }}
{{- fail "pairing.peers needs server.tls.peer and server.tls.operator" }}
{{- end }}
{{- $pod := include "meridian.pairingPod" (dict "root" $ "name" $name "address" $address) }}
{{- $metadata := include "meridian.podMetadata" (list $ "pairing") }}
---
# Not a hook: an install or upgrade must succeed while the peer is down.
apiVersion: batch/v1
kind: Job
metadata: {{- include "meridian.metadata" (list $ (print "pairing-" (print $metadata $pod | sha256sum | trunc 8))) | nindent 2 }}
spec:
  backoffLimit: 1000
  template:
    metadata: {{- $metadata | nindent 6 }}
    spec: {{- $pod | nindent 6 }}
{{- end }}
