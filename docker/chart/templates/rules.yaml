{{- /* Each metric gets the job of this release's PodMonitor, so that two releases raise no alert twice. */}}
{{- if .Values.metrics.rules }}
{{- if not (and .Values.metrics.enabled .Values.metrics.podMonitor) }}
{{- fail "metrics.rules needs metrics.enabled and metrics.podMonitor" }}
{{- end }}
{{- $name := include "pgraft.name" . }}
{{- $job := printf `job="%s/%s"` .Release.Namespace $name }}
{{- $rules := regexReplaceAll `pgraft_[a-z_]+` (.Files.Get "pgraft.rules.yml") (printf "${0}{%s}" $job) }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- include "pgraft.labels" . | nindent 4 }}
spec: {{- $rules | replace `"}{` `", ` | replace `job=~"pgraft.*"` $job | fromYaml | toYaml | nindent 2 }}
{{- end }}
