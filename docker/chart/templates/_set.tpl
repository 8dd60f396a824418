{{/*
One StatefulSet. Takes root, kind (a value of PGRAFT_RUN_AS), count, and own: the values that
servers, poolers and witnesses each have for themselves.

Nothing here depends on the number of members or on the settings. Those are in the ConfigMap, which
running pods read again, so a change of them replaces no pod.
*/}}
{{- define "pgraft.set" -}}
{{- $root := .root }}
{{- $values := $root.Values }}
{{- $name := include "pgraft.name" $root }}
{{- $isServer := has .kind (list "member" "replica") }}
{{- $isPooler := hasSuffix "pooler" .kind }}
{{- $votes := has .kind (list "member" "witness") }}
{{- $certificate := and $isPooler ($values.tls).secret }}
{{- $hasInitSql := and (eq .kind "member") $values.initSql }}
{{- $image := and $isPooler $values.pooler.image | default $values.image }}
{{- /* Release 1.3 would take the variables of later releases for settings, and its poolers have no metrics. */}}
{{- $isCurrent := not (regexMatch `:1\.3-pg[^/]*$` $image) }}
{{- $waitsAtStop := and $votes $isCurrent }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}{{ if ne .kind "member" }}-{{ .kind }}{{ end }}
  labels: {{- include "pgraft.labels" $root | nindent 4 }}
spec:
  serviceName: {{ $name }}-hosts
  replicas: {{ .count }}
  # Alone, the first member has no majority, and is never ready.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  {{- if eq .kind "witness" }}
  # It would restart at the same time as a member, and the two may be the majority.
  updateStrategy: {type: OnDelete}
  {{- end }}
  selector:
    matchLabels:
      {{- include "pgraft.selector" $root | nindent 6 }}
      app.kubernetes.io/component: {{ .kind }}
  template:
    metadata:
      labels:
        {{- include "pgraft.selector" $root | nindent 8 }}
        app.kubernetes.io/component: {{ .kind }}
        pgraft/group: {{ ternary "voter" .kind $votes }}
        {{- with $values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "pgraft.podSecurity" $root | nindent 6 }}
      {{- with .own.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ ternary 270 120 $waitsAtStop }}
      nodeSelector: {{ toJson $values.nodeSelector }}
      tolerations: {{ toJson $values.tolerations }}
      {{- with $values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- $peers := dict "matchLabels" (set (include "pgraft.selector" $root | fromYaml) "pgraft/group" (ternary "voter" .kind $votes)) }}
      {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $peers }}
      {{- $isRequired := and $votes (eq $values.spread.nodes "required") }}
      {{- $rule := print (ternary "required" "preferred" $isRequired) "DuringSchedulingIgnoredDuringExecution" }}
      {{- $affinity := deepCopy (.own.affinity | default $values.affinity | default dict) }}
      {{- $apart := $affinity.podAntiAffinity | default dict }}
      {{- $_ := set $apart $rule (append (get $apart $rule | default list) (ternary $term (dict "weight" 100 "podAffinityTerm" $term) $isRequired)) }}
      affinity: {{ toJson (set $affinity "podAntiAffinity" $apart) }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" (and $votes (eq $values.spread.zones "required")) }}
          labelSelector: {{ toJson $peers }}
      {{- with .own.initContainers }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
        - name: pgraft
          image: {{ include "pgraft.image" (list $root $image) | quote }}
          imagePullPolicy: {{ $values.imagePullPolicy }}
          {{- include "pgraft.containerSecurity" $root | nindent 10 }}
          resources: {{ toJson .own.resources }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
            - {name: PGRAFT_RUN_AS, value: {{ .kind }}}
            - {name: PGRAFT_ADDRESS, value: "$(POD).{{ include "pgraft.domain" $root }}"}
            - {name: PGRAFT_CLUSTER_FILE, value: /etc/pgraft/cluster/cluster.json}
            - {name: PGRAFT_SECRET_FILE, value: /etc/pgraft/secrets/secret}
            {{- if $isPooler }}
            - {name: PGRAFT_POOL_MODE, value: {{ $values.pooler.mode }}}
            {{- $lines := list }}
            {{- if $certificate }}
            {{- $lines = list "client_tls_cert_file = /etc/pgraft/tls/tls.crt" "client_tls_key_file = /etc/pgraft/tls/tls.key" }}
            {{- end }}
            {{- if ($values.tls).required }}
            {{- $lines = append $lines "client_tls_sslmode = require" }}
            {{- end }}
            {{- range $setting, $value := $values.pooler.settings }}
            {{- $lines = append $lines (printf "%s = %s" $setting (include "pgraft.text" (ternary (ternary 1 0 (not (not $value))) $value (kindIs "bool" $value)))) }}
            {{- end }}
            - {name: PGRAFT_POOLER_SETTINGS, value: {{ join "\n" $lines | quote }}}
            {{- if and $isCurrent $values.metrics.enabled }}
            - {name: PGRAFT_METRICS_ENABLED, value: "on"}
            - {name: PGRAFT_METRICS_ADDRESS, value: "*"}
            {{- end }}
            {{- else }}
            - name: PGRAFT_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            {{- if $waitsAtStop }}
            - {name: PGRAFT_STOP_WAIT, value: 150s}
            {{- end }}
            {{- if and $isServer $isCurrent }}
            - {name: PGRAFT_CLIENT_ADDRESS, value: "{{ $name }}.{{ $root.Release.Namespace }}.svc.{{ $values.clusterDomain }}:{{ $values.service.port }}"}
            {{- end }}
            {{- if $isServer }}
            - {name: POSTGRES_PASSWORD_FILE, value: /etc/pgraft/secrets/postgres-password}
            {{- if $values.metrics.enabled }}
            - {name: PGRAFT_METRICS_ENABLED, value: "on"}
            - {name: PGRAFT_METRICS_ADDRESS, value: "*"}
            {{- end }}
            {{- include "pgraft.items" $values.env | indent 12 }}
            {{- end }}
          ports:
            - {name: probes, containerPort: 7080}
            {{- if $isPooler }}
            - {name: pooler, containerPort: 6432}
            {{- if and $isCurrent $values.metrics.enabled }}
            - {name: pooler-metrics, containerPort: 9100}
            {{- end }}
            {{- end }}
            {{- if $isServer }}
            - {name: postgres, containerPort: 5432}
            - {name: metrics, containerPort: 9100}
            {{- end }}
          readinessProbe: {httpGet: {path: /readiness, port: probes}, periodSeconds: 2, timeoutSeconds: 2}
          livenessProbe: {httpGet: {path: /liveness, port: probes}, timeoutSeconds: 5, failureThreshold: 6}
          volumeMounts:
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: tmp, mountPath: /tmp}
            - {name: cluster, mountPath: /etc/pgraft/cluster}
            - {name: secrets, mountPath: /etc/pgraft/secrets}
            {{- if $isServer }}
            - {name: run, mountPath: /var/run/postgresql}
            - {name: shm, mountPath: /dev/shm}
            {{- if $values.backups.existingClaim }}
            - {name: backups, mountPath: /backups}
            {{- end }}
            {{- end }}
            {{- if $certificate }}
            - {name: tls, mountPath: /etc/pgraft/tls}
            {{- end }}
            {{- if $hasInitSql }}
            - {name: init, mountPath: /docker-entrypoint-initdb.d}
            {{- end }}
            {{- include "pgraft.items" .own.extraVolumeMounts | indent 12 }}
        {{- include "pgraft.items" .own.extraContainers | indent 8 }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: cluster, configMap: {name: {{ $name }}}}
        - name: secrets
          projected:
            sources:
              - secret:
                  name: {{ include "pgraft.secret" $root }}
                  {{- if not $isServer }}
                  items: [{key: secret, path: secret}]
                  {{- end }}
              {{- range $part := list "backups" "restore" }}
              {{- with and $isServer (get $values $part).optionsSecret }}
              - secret: {name: {{ quote . }}, items: [{key: options, path: {{ $part }}-options}]}
              {{- end }}
              {{- end }}
        {{- if $isServer }}
        - {name: run, emptyDir: {}}
        - {name: shm, emptyDir: {medium: Memory}}
        {{- with $values.backups.existingClaim }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
        {{- end }}
        {{- end }}
        {{- with $certificate }}
        - {name: tls, secret: {secretName: {{ quote . }}, items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}}
        {{- end }}
        {{- if $hasInitSql }}
        - {name: init, secret: {secretName: {{ $name }}-init}}
        {{- end }}
        {{- include "pgraft.items" .own.extraVolumes | indent 8 }}
  {{- if $isPooler }}
        - {name: data, emptyDir: {}}
  {{- else }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ ternary $values.storage.size "1Gi" $isServer }}}}
        {{- with $values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
  {{- end }}
{{- end }}
