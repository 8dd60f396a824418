{{- /* The members that stay remove the others, and need a majority for that. */}}
{{- $name := include "pgraft.name" . }}
{{- $witnesses := ternary 1 0 .Values.witness.enabled }}
{{- $oldMembers := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) | int }}
{{- $oldWitnesses := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-witness")) | int }}
{{- $staying := add (min .Values.members $oldMembers) (min $witnesses $oldWitnesses) }}
{{- if and $oldMembers (le (mul 2 $staying) (add $oldMembers $oldWitnesses)) }}
{{- fail (printf "%d of %d voters would stay, which is no majority. Take fewer away at a time; see kubernetes.md." $staying (add $oldMembers $oldWitnesses)) }}
{{- end }}
{{- if and (or (hasPrefix "/" .Values.backups.repo) (hasPrefix "/" (.Values.backups.secondRepo | default "")) (hasPrefix "/" .Values.restore.repo)) (not .Values.backups.existingClaim) }}
{{- fail "a repository below /backups needs a volume that all servers share. Name its claim in backups.existingClaim." }}
{{- end }}

{{ include "pgraft.set" (dict "root" . "kind" "member" "count" .Values.members "resources" .Values.resources) }}
{{ include "pgraft.set" (dict "root" . "kind" "pooler" "count" .Values.pooler.count "resources" .Values.pooler.resources) }}
{{- with .Values.pooler.readCount }}
{{ include "pgraft.set" (dict "root" $ "kind" "read-pooler" "count" . "resources" $.Values.pooler.resources) }}
{{- end }}
{{- with .Values.readReplicas }}
{{ include "pgraft.set" (dict "root" $ "kind" "replica" "count" . "resources" $.Values.resources) }}
{{- end }}
{{- if .Values.witness.enabled }}
{{ include "pgraft.set" (dict "root" . "kind" "witness" "count" 1 "resources" .Values.witness.resources) }}
{{- end }}
