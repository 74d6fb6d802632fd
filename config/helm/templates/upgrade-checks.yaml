{{- /*
Refuses changes that would harm what runs, or that Kubernetes would refuse halfway. This file gives no object.
`helm template` sees nothing that runs, so it passes these checks.
*/}}
{{- $name := include "quorate.name" . }}
{{- if include "quorate.hasServers" . }}
  {{- $servers := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $replicas := int .Values.server.replicas }}
  {{- $running := dig "spec" "replicas" 0 $servers | int }}
  {{- if and (gt $replicas 0) (le (mul $replicas 2) $running) }}
    {{- fail (printf "going from %d servers to %d could lose the quorum: keep more than half of them" $running $replicas) }}
  {{- end }}

  {{- /* Helm cannot remove a field that kubectl has set, and a probe may have only one handler. */}}
  {{- $otherHandler := empty .Values.global.execProbes | ternary "f:exec" "f:httpGet" }}
  {{- range dig "metadata" "managedFields" list $servers }}
    {{- $probe := dig "fieldsV1" "f:spec" "f:template" "f:spec" "f:containers" `k:{"name":"quorate"}` "f:livenessProbe" dict . }}
    {{- if and (hasPrefix "kubectl" .manager) (hasKey $probe $otherHandler) }}
      {{- fail (printf "Helm cannot replace the probes that kubectl has set; run `kubectl -n %s delete statefulset %s --cascade=orphan`, which keeps the pods, and try again" $.Release.Namespace $name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- range $service, $wanted := dict $name (.Values.service).clusterIP (print $name "-dns") (.Values.dns).clusterIP }}
  {{- if $wanted }}
    {{- $address := lookup "v1" "Service" $.Release.Namespace $service | dig "spec" "clusterIP" $wanted }}
    {{- if ne $address $wanted }}
      {{- fail (printf "the Service %s has the address %s, which cannot change; use that as its clusterIP, or delete the Service first" $service $address) }}
    {{- end }}
  {{- end }}
{{- end }}
