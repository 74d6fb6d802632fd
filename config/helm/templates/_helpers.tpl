{{- define "quorate.name" -}}
{{ .Values.global.name | default (contains "quorate" .Release.Name | ternary .Release.Name (print .Release.Name "-quorate")) }}
{{- end }}

{{- define "quorate.secret" -}}
{{ .Values.global.secretFile.secretName | default (print (include "quorate.name" .) "-config") }}
{{- end }}

{{/* The audience of the clients' tokens, which no other release accepts. */}}
{{- define "quorate.audience" -}}
{{ include "quorate.name" . }}.{{ .Release.Namespace }}
{{- end }}

{{/* A value that is a structure, or YAML in a string. */}}
{{- define "quorate.yaml" -}}
{{ if kindIs "string" . }}{{ trim . }}{{ else }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* The entries of a dictionary that are not empty, at an indentation: list INDENT DICTIONARY */}}
{{- define "quorate.fields" }}
{{- $indent := first . }}
{{- range $key, $value := last . }}
{{- if $value }}
{{- nindent $indent $key }}:
{{- include "quorate.yaml" $value | nindent (add $indent 2 | int) }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The templates below are what the pods of servers and clients have in common. They take a dictionary
with `name`, `global`, `values` (those of the server or the client) and `settings`.
*/}}
{{- define "quorate.podMetadata" -}}
labels:
  {{- merge (dict "app.kubernetes.io/name" .name) .values.extraLabels | toYaml | nindent 2 }}
annotations:
  {{- with .global.datacenter }}{{ $_ := set $.settings "datacenter" . }}{{ end }}
  {{- $extra := .values.extraConfig | default dict }}
  # Unlike a ConfigMap, these settings belong to the pod. So a change replaces one pod at a time,
  # and a mistake reaches only the first.
  quorate/settings: |
    {{- toPrettyJson .settings | nindent 4 }}
  quorate/extra-settings: |
    {{- if kindIs "string" $extra }}{{ $extra = mustFromJson $extra }}{{ end }}
    {{- toPrettyJson $extra | nindent 4 }}
  {{- if .global.metrics.enableAgentMetrics }}
  prometheus.io/scrape: "true"
  prometheus.io/port: "8500"
  prometheus.io/path: /v1/agent/metrics
  prometheus.io/param_format: prometheus
  {{- end }}
  {{- with .values.annotations }}{{ include "quorate.yaml" . | nindent 2 }}{{ end }}
{{- end }}

{{- define "quorate.settingsFiles" -}}
# The agent reads its files in the order of their names, and the last one wins.
- downwardAPI:
    items:
      - {path: 0-chart.json, fieldRef: {fieldPath: "metadata.annotations['quorate/settings']"}}
      - {path: 0-extra.json, fieldRef: {fieldPath: "metadata.annotations['quorate/extra-settings']"}}
{{- end }}

{{- define "quorate.pod" -}}
# Otherwise the Services would appear as variables that begin with QUORATE_.
enableServiceLinks: false
# The hook's 5 s, and the 30 s that an agent may need to stop.
terminationGracePeriodSeconds: 35
securityContext:
  runAsNonRoot: true
  runAsUser: 100
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- include "quorate.fields" (list 0 (pick .global "imagePullSecrets")) }}
{{- include "quorate.fields" (list 0 (pick .values "affinity" "topologySpreadConstraints" "nodeSelector" "tolerations" "priorityClassName")) }}
{{- end }}

{{- define "quorate.container" }}
{{- $probe := "httpGet: {port: http, path: /v1/status/%s}" }}
{{- if .global.execProbes }}
  {{- $probe = `exec: {command: [sh, -c, "curl -fs http://127.0.0.1:8500$0 || curl -fsk https://127.0.0.1:8501$0", /v1/status/%s]}` }}
{{- end -}}
image: {{ .global.image }}
imagePullPolicy: {{ .global.imagePullPolicy }}
env:
  - name: POD_IP
    valueFrom:
      fieldRef: {fieldPath: status.podIP}
  - name: POD_NAMESPACE
    valueFrom:
      fieldRef: {fieldPath: metadata.namespace}
  {{- range $name, $value := .values.extraEnvironmentVars }}
  - {name: {{ $name }}, value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}}
  {{- end }}
  {{- range $name, $source := .values.extraSecretEnvironmentVars }}
  - name: {{ $name }}
    valueFrom:
      secretKeyRef: {name: {{ quote $source.secretName }}, key: {{ quote $source.secretKey }}}
  {{- end }}
ports:
  - {name: http, containerPort: 8500}
  - {name: https, containerPort: 8501}
# The agent goes on serving until every node has taken the pod out of the Services.
lifecycle:
  preStop:
    exec: {command: [sleep, "5"]}
{{- if .isClient }}
# A client that has once been ready stays in its Service, because it answers DNS and stale reads without a leader.
{{- else }}
# A server that replays a long log opens its port late.
{{- end }}
startupProbe:
  {{ printf $probe (empty .isClient | ternary "live" "ready") }}
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 300
# This one passes without a quorum, because a restart would not bring it back.
livenessProbe:
  {{ printf $probe "live" }}
  timeoutSeconds: 5
{{- if not .isClient }}
readinessProbe:
  {{ printf $probe "ready" }}
  periodSeconds: 3
  timeoutSeconds: 5
{{- end }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- include "quorate.fields" (list 0 (pick .values "resources")) }}
{{- end }}
