{{- /* Refuses mistakes that the schema cannot express. This file gives no object. */}}
{{- $replicas := int .Values.server.replicas }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) | dig "spec" "replicas" 0 | int }}
{{- if and (gt $replicas 0) (le (mul $replicas 2) $running) }}
  {{- fail (printf "going from %d servers to %d could lose the quorum: keep more than half of them" $running $replicas) }}
{{- end }}

{{- /* A parent chart shares all its global values, so only a chart of its own can refuse some. */}}
{{- $unknown := omit .Values.global "name" "image" "imagePullPolicy" "imagePullSecrets" "datacenter" "secretFile" "execProbes" "metrics" }}
{{- if and .Chart.IsRoot $unknown }}
  {{- fail (printf "this chart has no value global.%s; settings of the agent belong into server.extraConfig and client.extraConfig" (keys $unknown | sortAlpha | first)) }}
{{- end }}

{{- range $role, $values := pick .Values "server" "client" }}
  {{- if pick $values "affinity" "topologySpreadConstraints" | toJson | contains "{{" }}
    {{- fail (printf "the placement of the %ss has a template, which is not expanded; select the pods by their label app.kubernetes.io/name" $role) }}
  {{- end }}
{{- end }}
