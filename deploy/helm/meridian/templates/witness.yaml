{{- /* `helm upgrade --reuse-values` from an earlier chart has no such key. */}}
{{- $witness := .Values.witness | default dict }}
{{- if $witness.enabled }}
{{- $labels := include "meridian.labels" (list . "witness") }}
{{- $name := print (include "meridian.name" .) "-witness" }}
{{- $storage := $witness.persistence }}
{{- if not (or $witness.tls.secretName $witness.tls.issuerRef) }}
{{- fail "set witness.tls.secretName or witness.tls.issuerRef, because any client of the witness can cause a failover" }}
{{- end }}
{{- if and $storage.existingClaim $storage.storageClass }}
{{- fail "set only one of witness.persistence.existingClaim and witness.persistence.storageClass" }}
{{- end }}
# A stateful set never runs two pods with one name. Two witnesses could let both clusters continue.
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "meridian.metadata" (list . "witness") | nindent 2 }}
spec:
  replicas: 1
  serviceName: {{ $name }}
  # With the default policy, an upgrade does not replace a pod that has never become ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata: {{- include "meridian.podMetadata" (list . "witness") | nindent 6 }}
    spec:
      {{- include "meridian.pod" . | nindent 6 }}
      {{- pick $witness "nodeSelector" "tolerations" "affinity" "priorityClassName" | toYaml | nindent 6 }}
      containers:
        - name: witness
          {{- include "meridian.container" . | nindent 10 }}
          args:
            - witness
            - --listen={{ .Values.server.dualStack | ternary "[::]" "0.0.0.0" }}:7230
            - --data=/var/lib/meridian/witness.db
            - {{ join "," $witness.allow | required "set witness.allow to the names of the clusters" | print "--allow=" | quote }}
            - --tls-cert=/etc/meridian/witness/tls.crt
            - --tls-key=/etc/meridian/witness/tls.key
            - --tls-client-ca=/etc/meridian/witness/ca.crt
            {{- if $witness.tls.revocationList }}
            - --tls-crl=/etc/meridian/witness/ca.crl
            {{- end }}
          {{- with .Values.valuesDigest }}
          env: [{ name: MERIDIAN_VALUES_DIGEST, value: {{ quote . }} }]
          {{- end }}
          resources: {{ toJson $witness.resources }}
          ports:
            - { name: grpc, containerPort: 7230 }
          # The witness logs each probe as a failed handshake, so it is probed only until it listens.
          startupProbe:
            tcpSocket: { port: grpc }
            periodSeconds: 1
            failureThreshold: 120
          volumeMounts:
            - { name: data, mountPath: /var/lib/meridian }
            - { name: tls, mountPath: /etc/meridian/witness }
      volumes:
        - { name: tls, secret: { secretName: {{ $witness.tls.secretName | default (print $name "-tls") | quote }} } }
        {{- with $storage.existingClaim }}
        - { name: data, persistentVolumeClaim: { claimName: {{ quote . }} } }
        {{- end }}
  {{- if not $storage.existingClaim }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $storage.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: { requests: { storage: {{ quote $storage.size }} } }
  {{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "meridian.metadata" (list . "witness") | nindent 2 }}
  annotations: {{ toJson $witness.service.annotations }}
spec:
  {{- include "meridian.exposure" $witness.service | nindent 2 }}
  {{- if .Values.server.dualStack }}
  ipFamilyPolicy: PreferDualStack
  {{- end }}
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: grpc, port: {{ $witness.service.port }}, targetPort: grpc{{ with $witness.service.nodePort }}, nodePort: {{ . }}{{ end }} }
{{- end }}
