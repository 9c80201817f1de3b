{{- define "meridian.name" -}}
{{ .Values.fullnameOverride | default (contains "meridian" .Release.Name | ternary .Release.Name (print .Release.Name "-meridian")) | trunc 45 | trimSuffix "-" }}
{{- end }}

{{/* Takes the root context and a component. */}}
{{- define "meridian.labels" -}}
app.kubernetes.io/name: meridian
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Takes the root context and a component, which is also the suffix of the name. */}}
{{- define "meridian.metadata" -}}
name: {{ include "meridian.name" (first .) }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "meridian.labels" . | nindent 2 }}
{{- end }}

{{/* Takes the root context and a key of server.tls. */}}
{{- define "meridian.tlsSecret" -}}
{{ (get (first .).Values.server.tls (last .)).secretName | default (printf "%s-%s-tls" (include "meridian.name" (first .)) (last .)) }}
{{- end }}

{{/* Takes the values of a service. */}}
{{- define "meridian.exposure" -}}
{{ pick . "type" "loadBalancerSourceRanges" "loadBalancerClass" "externalTrafficPolicy" "publishNotReadyAddresses" | toYaml }}
{{- end }}

{{- define "meridian.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "meridian.name" .) "default") }}
{{- end }}

{{- define "meridian.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
securityContext: {{ toJson .Values.server.securityContext }}
{{- end }}

{{/* Takes the root context and a top-level key of the values, which is also the component. */}}
{{- define "meridian.podMetadata" -}}
{{- $values := get (first .).Values (last .) -}}
labels: {{ merge (include "meridian.labels" . | fromYaml) ($values.podLabels | default dict) | toJson }}
annotations: {{ $values.podAnnotations | default dict | toJson }}
{{- end }}

{{- define "meridian.container" -}}
{{- $image := .Values.server.image -}}
image: "{{ required "set server.image.repository to an image built from deploy/image/Dockerfile" $image.repository }}:{{ $image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ $image.pullPolicy }}
securityContext:
  runAsNonRoot: true
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "meridian.env" -}}
- name: POD_IP
  valueFrom: { fieldRef: { fieldPath: status.podIP } }
{{- range $name, $store := .Values.server.config.persistence.datastores }}
{{- range $store }}
{{- if .existingSecret }}
- name: {{ include "meridian.passwordVariable" $name }}
  valueFrom:
    secretKeyRef: { name: {{ quote .existingSecret }}, key: {{ .secretKey | default "password" | quote }} }
{{- end }}
{{- end }}
{{- end }}
{{- range .Values.server.additionalEnv }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* Empty if the release has only gateways or a witness. Values that an upgrade reuses have no such key. */}}
{{- define "meridian.hasCluster" -}}
{{ if dig "enabled" true .Values.server }}true{{ end }}
{{- end }}

{{/*
Where a deployment's pods run. Takes its values and its labels.

The default is a preference, so that a single node can still run every replica. It is no topology
spread constraint, because the scheduler ignores those on nodes without a zone label.
*/}}
{{- define "meridian.placement" -}}
{{- $values := first . -}}
{{- $placement := pick $values "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" "priorityClassName" | deepCopy -}}
{{- $affinity := $placement.affinity | default dict -}}
{{- if and (dig "spreadReplicas" true $values) (not $values.topologySpreadConstraints) (not $affinity.podAntiAffinity) -}}
{{- $terms := list -}}
{{- range $key, $weight := dict "kubernetes.io/hostname" 100 "topology.kubernetes.io/zone" 50 -}}
{{- /* The hash leaves out the pods that a rolling update is about to delete. */ -}}
{{- $term := dict "topologyKey" $key "labelSelector" (dict "matchLabels" (last $ | fromYaml)) "matchLabelKeys" (list "pod-template-hash") -}}
{{- $terms = append $terms (dict "weight" $weight "podAffinityTerm" $term) -}}
{{- end -}}
{{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $terms) -}}
{{- $_ := set $placement "affinity" $affinity -}}
{{- end -}}
{{ toYaml $placement }}
{{- end }}

{{/* Takes the root context, a component and its podDisruptionBudget. */}}
{{- define "meridian.disruptionBudget" -}}
{{- $component := initial . -}}
{{- /* Without this policy, a cluster whose database is down would block the drain of its nodes. */ -}}
{{- $spec := merge (deepCopy (last . | default dict)) (dict "unhealthyPodEvictionPolicy" "AlwaysAllow") -}}
{{- if not (or (kindIs "invalid" $spec.minAvailable) (kindIs "invalid" $spec.maxUnavailable)) -}}
{{- fail (printf "set only one of minAvailable and maxUnavailable in the podDisruptionBudget of the %s" (last $component)) -}}
{{- end -}}
{{- if not (or (hasKey $spec "minAvailable") (hasKey $spec "maxUnavailable")) -}}
{{- $_ := set $spec "maxUnavailable" 1 -}}
{{- end -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "meridian.metadata" $component | nindent 2 }}
spec:
  {{- toYaml $spec | nindent 2 }}
  selector:
    matchLabels: {{- include "meridian.labels" $component | nindent 6 }}
{{- end }}
