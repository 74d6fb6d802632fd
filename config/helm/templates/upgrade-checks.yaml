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

{{- /* A server forwards requests to the leader, which applies its own default policy. So one open server opens all. */}}
{{- if include "quorate.isExposed" . }}
  {{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
    {{- $labels := .metadata.labels | default dict }}
    {{- if and (eq (get $labels "app.kubernetes.io/name") $name) (ne (get $labels "quorate/default-policy") "deny") }}
      {{- fail (printf "ui.service and ui.ingress could expose an API without ACLs, because the pod %s runs without server.enforceACLs; apply that value without them, wait for `kubectl -n %s rollout status statefulset/%s`, and then add them" .metadata.name $.Release.Namespace $name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /*
Helm deletes the Service after it has changed the servers, and not at all if the upgrade fails in between.
The selector tells the chart's Service from one of that name that the installation has made itself.
*/}}
{{- if and (include "quorate.hasServers" .) (not .Values.server.enforceACLs) }}
  {{- if lookup "v1" "Service" .Release.Namespace (print $name "-ui") | dig "spec" "selector" "quorate/default-policy" "" }}
    {{- fail (printf "server.enforceACLs must stay true while the Service %s-ui exists, which could expose an API without ACLs; first remove only ui.service and ui.ingress, and delete that Service if it stays" $name) }}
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
