{{/* server.backups, as the parts of the configuration and of the pods that it needs. */}}

{{/* `helm upgrade --reuse-values` from an earlier chart has no such key. */}}
{{- define "meridian.backups" -}}
{{- $backups := .Values.server.backups | default dict -}}
{{- $storage := $backups.storage | default "" | trimSuffix "/" -}}
{{ merge (dict "storage" $storage "scheme" (splitList "://" $storage | first)) $backups | toJson }}
{{- end }}

{{/* The section `archival` of the configuration. */}}
{{- define "meridian.archival" -}}
{{- $backups := include "meridian.backups" . | fromJson -}}
{{- $archival := deepCopy (.Values.server.archival | default dict) -}}
{{- if $backups.storage -}}
{{- $provider := dict "filestore" dict -}}
{{- if eq $backups.scheme "s3" -}}
{{- $options := dict "region" $backups.region -}}
{{- with $backups.endpoint }}{{ $_ := merge $options (dict "endpoint" . "s3ForcePathStyle" true) }}{{ end -}}
{{- $provider = dict "s3store" $options -}}
{{- else if eq $backups.scheme "gs" -}}
{{- $options := dict -}}
{{- if $backups.credentialsSecretName }}{{ $_ := set $options "credentialsPath" "/etc/meridian/backup-credentials/credentials.json" }}{{ end -}}
{{- $provider = dict "gstorage" $options -}}
{{- end -}}
{{- $_ := set $archival "history" (dict "state" "enabled" "allowedRoots" (list $backups.storage) "provider" $provider) -}}
{{- end -}}
{{ toJson $archival }}
{{- end }}

{{/* The live settings. */}}
{{- define "meridian.settings" -}}
{{- $settings := deepCopy (.Values.server.dynamicConfig | default dict) -}}
{{- if (include "meridian.backups" . | fromJson).keySecretName -}}
{{- $_ := set $settings "system.backupKeyFile" (list (dict "value" "/etc/meridian/backup-keys/backup.keys")) -}}
{{- end -}}
{{ toYaml $settings }}
{{- end }}

{{/* The lists `env`, `mounts` and `volumes` for a server's pod, as JSON. */}}
{{- define "meridian.backupAccess" -}}
{{- $backups := include "meridian.backups" . | fromJson -}}
{{- $env := list -}}
{{- $mounts := list -}}
{{- $volumes := list -}}
{{- with $backups.volume -}}
{{- $mounts = append $mounts (dict "name" "backup-storage" "mountPath" (trimPrefix "file://" $backups.storage)) -}}
{{- $volumes = append $volumes (merge (dict "name" "backup-storage") .) -}}
{{- end -}}
{{- $secrets := dict "backup-keys" $backups.keySecretName -}}
{{- if eq $backups.scheme "gs" -}}
{{- $_ := set $secrets "backup-credentials" $backups.credentialsSecretName -}}
{{- else if $backups.credentialsSecretName -}}
{{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" -}}
{{- $env = append $env (dict "name" . "valueFrom" (dict "secretKeyRef" (dict "name" $backups.credentialsSecretName "key" .))) -}}
{{- end -}}
{{- end -}}
{{- $files := dict "backup-keys" "backup.keys" "backup-credentials" "credentials.json" -}}
{{- range $name, $secret := $secrets -}}
{{- if $secret -}}
{{- /* With `items`, a secret without that key keeps the pod from starting. */ -}}
{{- $items := list (dict "key" (get $files $name) "path" (get $files $name)) -}}
{{- $mounts = append $mounts (dict "name" $name "mountPath" (print "/etc/meridian/" $name)) -}}
{{- $volumes = append $volumes (dict "name" $name "secret" (dict "secretName" $secret "items" $items)) -}}
{{- end -}}
{{- end -}}
{{ dict "env" $env "mounts" $mounts "volumes" $volumes | toJson }}
{{- end }}

{{/* Prints a problem if server.archival allows a directory that is on no volume. */}}
{{- define "meridian.unmountedArchive" -}}
{{- $server := .Values.server -}}
{{- $history := ($server.archival | default dict).history | default dict -}}
{{- $unmounted := list -}}
{{- range $root := eq (toString $history.state) "enabled" | ternary $history.allowedRoots list -}}
{{- if hasPrefix "file://" $root -}}
{{- $directory := print (trimPrefix "file://" $root | trimSuffix "/") "/" -}}
{{- $isMounted := false -}}
{{- range $server.additionalVolumeMounts -}}
{{- $mount := print (trimSuffix "/" .mountPath) "/" -}}
{{- /* A volume below the root serves the URIs below that volume. */ -}}
{{- if or (hasPrefix $mount $directory) (hasPrefix $directory $mount) }}{{ $isMounted = true }}{{ end -}}
{{- end -}}
{{- if not $isMounted }}{{ $unmounted = append $unmounted $root }}{{ end -}}
{{- end -}}
{{- end -}}
{{- with $unmounted -}}
server.archival.history allows {{ join ", " . }}, but no volume is mounted there, so nothing can be stored. Mount one with server.additionalVolumes and server.additionalVolumeMounts, or use server.backups
{{- end -}}
{{- end }}
