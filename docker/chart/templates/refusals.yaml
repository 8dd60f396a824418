{{- /* What the schema cannot refuse. This file renders nothing. */}}
{{- $name := include "pgraft.name" . }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $isRolledOut := eq (dig "status" "currentRevision" "" $running) (dig "status" "updateRevision" "" $running) }}

{{- /* A removal needs a majority. Pods of release 1.3 do not wait for theirs before they stop. */}}
{{- $allWait := and $isRolledOut (contains "PGRAFT_STOP_WAIT" (toJson $running.spec)) }}
{{- $witnesses := ternary 1 0 .Values.witness.enabled }}
{{- $oldMembers := dig "spec" "replicas" 0 $running | int }}
{{- $oldWitnesses := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-witness")) | int }}
{{- $staying := add (min .Values.members $oldMembers) (min $witnesses $oldWitnesses) }}
{{- if and $oldMembers (not $allWait) (le (mul 2 $staying) (add $oldMembers $oldWitnesses)) }}
{{- fail (printf "%d of %d voters would stay, which is no majority. Take fewer away at a time; see kubernetes.md." $staying (add $oldMembers $oldWitnesses)) }}
{{- end }}

{{- if and (or (hasPrefix "/" .Values.backups.repo) (hasPrefix "/" (.Values.backups.secondRepo | default "")) (hasPrefix "/" .Values.restore.repo)) (not .Values.backups.existingClaim) }}
{{- fail "a repository below /backups needs a volume that all servers share. Name its claim in backups.existingClaim." }}
{{- end }}

{{- range keys (.Values.labels | default dict) (.Values.podLabels | default dict) }}
{{- if regexMatch "^(app.kubernetes.io/(name|instance|component|managed-by)|helm.sh/chart|pgraft/group)$" . }}
{{- fail (printf "the chart sets the label %s itself. Take it out of labels and podLabels." .) }}
{{- end }}
{{- end }}

{{- /* Only an image with which members have become ready tells the data's major release. */}}
{{- if and (dig "status" "readyReplicas" 0 $running) $isRolledOut }}
{{- $image := (first $running.spec.template.spec.containers).image }}
{{- $before := include "pgraft.majors" $image }}
{{- $after := include "pgraft.majors" .Values.image }}
{{- if and $before $after (not (regexMatch (replace " " "|" $before) $after)) }}
{{- fail (printf "the members run PostgreSQL %s, whose data the image %s cannot open. Set image to one of that major release, such as %s. A major upgrade needs an image with both; see kubernetes-upgrade.md." (replace " " " or " $before) .Values.image $image) }}
{{- end }}
{{- end }}

{{- /* All charts of a release share the map .Release, so each use of this one notes its name there. */}}
{{- if kindIs "map" .Release }}
{{- with get .Release (print "pgraft/" $name) }}
{{- fail (printf "the databases %s and %s would both be named %s. Give the new one a name of its own in fullnameOverride." . $.Chart.Name $name) }}
{{- end }}
{{- $_ := set .Release (print "pgraft/" $name) .Chart.Name }}
{{- end }}
