{{- /* Refuses combinations of values that cannot work. This file renders no object. */}}
{{- $server := .Values.server }}
{{- $witness := .Values.witness | default dict }}
{{- $gateway := .Values.gateway | default dict }}

{{- /* `helm template` finds no secrets, so only an install or an upgrade can make this check. */}}
{{- with .Values.pairId }}
{{- range (lookup "v1" "Secret" $.Release.Namespace "").items }}
{{- if and (hasPrefix "meridian/pair-" .type) (ne .type (print "meridian/pair-" $.Values.pairId)) }}
{{- fail (printf "the Kubernetes namespace %s has the secrets of another pair, such as %s; give each pair its own namespaces" $.Release.Namespace .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- if regexMatch ":[^/]*$" ($server.image.repository | default "") }}
{{- fail "server.image.repository must not have a tag; set server.image.tag" }}
{{- end }}

{{- if include "meridian.hasCluster" . }}
{{- if and $gateway.enabled $server.tls.frontend (not $gateway.clusterTls) (not $gateway.additionalArgs) }}
{{- fail "the frontends use TLS, so set gateway.clusterTls" }}
{{- end }}
{{- if $witness.enabled }}
{{- fail "a witness that fails together with a cluster allows no takeover; install it in a third location, as a release with server.enabled: false" }}
{{- end }}
{{- else }}
{{- if not (or $witness.enabled $gateway.enabled) }}
{{- fail "with server.enabled: false, set witness.enabled or gateway.enabled" }}
{{- end }}
{{- $needCluster := dict
  "pairing.peers" .Values.pairing.peers
  "server.backups.storage" ($server.backups | default dict).storage
  "server.config.persistence.datastores" $server.config.persistence.datastores
  "server.console.enabled" ($server.console).enabled
  "web.enabled" .Values.web.enabled }}
{{- range $key, $value := $needCluster }}
{{- if $value }}
{{- fail (printf "%s needs a cluster, but server.enabled is false" $key) }}
{{- end }}
{{- end }}
{{- end }}

{{- $backups := include "meridian.backups" . | fromJson }}
{{- $schemes := dict "region" (list "s3") "endpoint" (list "s3") "volume" (list "file") "credentialsSecretName" (list "s3" "gs") "keySecretName" (list "file" "s3" "gs") }}
{{- range $key, $allowed := $schemes }}
{{- if and (get $backups $key) (not (has $backups.scheme $allowed)) }}
{{- fail (printf "server.backups.%s needs a server.backups.storage that starts with %s://" $key (join ":// or " $allowed)) }}
{{- end }}
{{- end }}
{{- if and (eq $backups.scheme "s3") (not $backups.region) }}
{{- fail "set server.backups.region to the region of the bucket" }}
{{- end }}
{{- if and (eq $backups.scheme "file") (not $backups.volume) }}
{{- fail (printf "%s needs server.backups.volume, a volume that all pods of both clusters share" $backups.storage) }}
{{- end }}
{{- range list "emptyDir" "ephemeral" "configMap" "secret" "projected" "downwardAPI" "image" }}
{{- if hasKey ($backups.volume | default dict) . }}
{{- fail (printf "server.backups.volume must be writable, shared and outlive the pods, which %s is not" .) }}
{{- end }}
{{- end }}
{{- range $kind, $source := $backups.volume | default dict }}
{{- if and (kindIs "map" $source) $source.readOnly }}
{{- fail (printf "server.backups.volume must be writable; remove %s.readOnly" $kind) }}
{{- end }}
{{- end }}
{{- if and $backups.storage ($server.archival | default dict).history }}
{{- fail "server.backups generates server.archival.history, so set only one of them" }}
{{- end }}
{{- if and $backups.keySecretName (hasKey ($server.dynamicConfig | default dict) "system.backupKeyFile") }}
{{- fail "server.backups.keySecretName generates the setting system.backupKeyFile, so set only one of them" }}
{{- end }}
