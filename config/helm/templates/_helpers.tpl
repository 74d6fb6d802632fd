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

{{/* The enrolment rule that admits this release's clients, as JSON. */}}
{{- define "quorate.clientRule" }}
{{- $rule := dict "platform" "k8s" "namespace" .Release.Namespace "service_account" (print (include "quorate.name" .) "-client") "audience" (include "quorate.audience" .) }}
{{- merge $rule .Values.client.grants (dict "services" list "policies" list) | toJson }}
{{- end }}

{{/* The next three templates are conditions, which give "true" or nothing. */}}
{{- define "quorate.hasServers" }}
{{- if ne (toString .Values.server.enabled) "false" }}true{{ end }}
{{- end }}

{{/* Whether the Service NAME-ui is asked for. */}}
{{- define "quorate.isExposed" }}
{{- $service := .Values.ui.service | default dict }}
{{- $hasPort := or ($service.port).http ($service.port).https ($service.nodePort).http ($service.nodePort).https }}
{{- $isWanted := or $hasPort (omit $service "port" "nodePort" | values | compact) (.Values.ui.ingress).enabled }}
{{- if and .Values.ui.enabled $isWanted (ne (toString $service.enabled) "false") }}true{{ end }}
{{- end }}

{{/*
Whether the values make the servers' ACLs deny by default, for the notes. The chart cannot read the Secret's settings.
This searches the JSON, because the agent also takes capitals, a block as a list, and a boolean as a string.
*/}}
{{- define "quorate.deniesByDefault" }}
{{- $extra := include "quorate.extraConfig" .Values.server | lower | fromJson }}
{{- $acl := pick $extra "acl" "acl_default_policy" | toJson }}
{{- $isOn := or .Values.global.secretFile.secretKey (contains `default_policy":"deny"` $acl) }}
{{- $isOff := regexMatch `default_policy":"allow"|"enabled":"?false` $acl }}
{{- if or .Values.server.enforceACLs (and $isOn (not $isOff)) }}true{{ end }}
{{- end }}

{{/* The extraConfig of the servers' or the clients' values, as JSON. */}}
{{- define "quorate.extraConfig" }}
{{- $extra := .extraConfig | default dict }}
{{- if kindIs "string" $extra }}{{ $extra = mustFromJson $extra | default dict }}{{ end }}
{{- if not (kindIs "map" $extra) }}{{ fail "extraConfig must be a JSON object" }}{{ end }}
{{- toJson $extra }}
{{- end }}

{{/*
The settings of extraConfig that differ from pod to pod, as JSON. Kubernetes fills in variables only in
arguments, so these settings become one. It writes a variable as $(NAME), and a dollar sign as $$.
*/}}
{{- define "quorate.settingsPerPod" }}
{{- /* After a dollar sign, the word is a variable in some script. */}}
{{- $word := `([^${\w])(HOST_IP|POD_IP|HOSTNAME)\b` }}
{{- $found := dict }}
{{- range $key, $value := include "quorate.extraConfig" . | fromJson }}
  {{- if toJson $value | regexMatch $word }}{{ $_ := set $found $key $value }}{{ end }}
{{- end }}
{{- regexReplaceAll $word (toJson $found | replace "$" "$$") "${1}$$(${2})" }}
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
with `name`, `global`, `values` (those of the server or the client), `settings` and `labels`.
*/}}
{{- define "quorate.podMetadata" -}}
labels:
  {{- merge (dict "app.kubernetes.io/name" .name) .labels (.values.extraLabels | default dict) | toYaml | nindent 2 }}
annotations:
  {{- with .global.datacenter }}{{ $_ := set $.settings "datacenter" . }}{{ end }}
  {{- $extra := include "quorate.extraConfig" .values | fromJson }}
  {{- range include "quorate.settingsPerPod" .values | fromJson | keys }}{{ $_ := unset $extra . }}{{ end }}
  # Unlike a ConfigMap, these settings belong to the pod. So a change replaces one pod at a time,
  # and a mistake reaches only the first.
  quorate/settings: |
    {{- toPrettyJson .settings | nindent 4 }}
  quorate/extra-settings: |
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
# The hook's 5 s, and the 45 s that an agent may need to stop.
terminationGracePeriodSeconds: 50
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

{{- define "quorate.commonArguments" -}}
- -bind=$(POD_IP)
- -client=0.0.0.0
{{- $perPod := include "quorate.settingsPerPod" .values }}
{{- if fromJson $perPod }}
- {{ print "-hcl=" $perPod | toJson }}
{{- end }}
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
  {{- if include "quorate.settingsPerPod" .values | fromJson }}
  - name: HOST_IP
    valueFrom:
      fieldRef: {fieldPath: status.hostIP}
  - name: HOSTNAME
    valueFrom:
      fieldRef: {fieldPath: metadata.name}
  {{- end }}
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
