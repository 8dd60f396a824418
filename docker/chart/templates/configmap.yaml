{{- /* The file that PGRAFT_CLUSTER_FILE names (docs/operate/containers.md). */}}
{{- $name := include "pgraft.name" . }}
{{- $domain := include "pgraft.domain" . }}
{{- $secrets := "/etc/pgraft/secrets" }}
{{- $file := dict "members" (include "pgraft.hosts" (list . "" .Values.members) | fromJsonArray) }}
{{- $_ := set $file "others" (concat
  (include "pgraft.hosts" (list . "-witness" (ternary 1 0 .Values.witness.enabled)) | fromJsonArray)
  (include "pgraft.hosts" (list . "-replica" .Values.readReplicas) | fromJsonArray)) }}
{{- $_ = set $file "poolers" (concat
  (include "pgraft.hosts" (list . "-pooler" .Values.pooler.count) | fromJsonArray)
  (include "pgraft.hosts" (list . "-read-pooler" .Values.pooler.readCount) | fromJsonArray)) }}

{{- /* A claim that has outlasted its pod may have data, so no cluster begins without its word. */}}
{{- $former := list (print "*." $domain) }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if regexMatch (printf "^data-%s(-witness|-replica)?-[0-9]+$" $name) .metadata.name }}
{{- $host := printf "%s.%s" (trimPrefix "data-" .metadata.name) $domain }}
{{- if not (or (has $host $file.members) (has $host ($file.others | default list))) }}
{{- $former = append $former $host }}
{{- end }}
{{- end }}
{{- end }}
{{- $_ = set $file "former" $former }}

{{- $settings := dict }}
{{- range $setting, $value := .Values.settings }}
{{- $_ = set $settings $setting (include "pgraft.text" $value) }}
{{- end }}
{{- $_ = set $file "settings" $settings }}
{{- $_ = set $file "login_rules" (prepend (.Values.loginRules | default (list "host all all all scram-sha-256")) "local all all trust") }}
{{- $_ = set $file "application" (merge (dict "password_file" (print $secrets "/app-password")) .Values.application) }}
{{- range $part, $keys := dict "backups" (list "repo" "every" "keep") "restore" (list "repo" "to" "mode") }}
{{- $given := get $.Values $part }}
{{- if $given.repo }}
{{- $wish := dict }}
{{- range $key := $keys }}
{{- with get $given $key }}{{ $_ = set $wish $key . }}{{ end }}
{{- end }}
{{- range $key := list "schedule" "timeZone" "verifyEvery" "tuning" "secondRepo" }}
{{- with get $given $key }}{{ $_ = set $wish (snakecase $key) . }}{{ end }}
{{- end }}
{{- if $given.schedule }}{{ $_ = unset $wish "every" }}{{ end }}
{{- if $given.optionsSecret }}{{ $_ = set $wish "options_file" (printf "%s/%s-options" $secrets $part) }}{{ end }}
{{- $_ = set $file $part $wish }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "pgraft.labels" . | nindent 4 }}
data:
  cluster.json: |
    {{- toPrettyJson $file | nindent 4 }}
