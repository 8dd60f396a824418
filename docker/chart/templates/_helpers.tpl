{{/*
"helm upgrade --reuse-values" keeps the defaults of the former chart. So every template must work
without the values that are newer than chart 1.3.
*/}}

{{- define "pgraft.domain" -}}
{{ include "pgraft.name" . }}-hosts.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "pgraft.secret" -}}
{{ .Values.existingSecret | default (include "pgraft.name" .) }}
{{- end }}

{{- define "pgraft.selector" -}}
app.kubernetes.io/name: pgraft
app.kubernetes.io/instance: {{ include "pgraft.name" . }}
{{- end }}

{{- define "pgraft.labels" -}}
{{ include "pgraft.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- with .Values.labels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Takes the root and an image. One that names its registry keeps it. */}}
{{- define "pgraft.image" -}}
{{- $registry := ((first .).Values.global).imageRegistry }}
{{- if and $registry (not (regexMatch "^([^/]*[.:][^/]*|localhost)/" (last .))) }}{{ trimSuffix "/" $registry }}/{{ end }}
{{- last . }}
{{- end }}

{{/* PostgreSQL's major releases, with spaces between them, if an image's tag has them in the way of "make image". */}}
{{- define "pgraft.majors" -}}
{{ regexFind ":[^/]*$" (splitList "@" . | first) | replace ":" "-" | regexFind "(-pg[0-9]+)+" | replace "-pg" " " | trim }}
{{- end }}

{{/* A list of the user's, as further items of a list in YAML. */}}
{{- define "pgraft.items" -}}
{{- range . }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The hosts of a StatefulSet, as a JSON list. Takes the root, the set's suffix and its size. */}}
{{- define "pgraft.hosts" -}}
{{- $root := index . 0 }}
{{- $hosts := list }}
{{- range $i := until (int (index . 2)) }}
{{- $hosts = append $hosts (printf "%s%s-%d.%s" (include "pgraft.name" $root) (index $ 1) $i (include "pgraft.domain" $root)) }}
{{- end }}
{{- toJson $hosts }}
{{- end }}

{{/* A value as PostgreSQL takes it. YAML's numbers are floats, and large ones would get an exponent. */}}
{{- define "pgraft.text" -}}
{{- if kindIs "bool" . }}{{ ternary "on" "off" . }}
{{- else if and (kindIs "float64" .) (eq (float64 .) (floor .)) }}{{ int64 . }}
{{- else }}{{ . }}
{{- end }}
{{- end }}

{{- define "pgraft.podSecurity" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
securityContext:
  runAsNonRoot: true
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
  {{- with .Values.podSecurityContext }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{- define "pgraft.containerSecurity" -}}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end }}
