{{- /* Refuses mistakes in the values that the schema cannot express. This file gives no object. */}}

{{- /* A label has 63 characters, and that of a StatefulSet's revision adds 11 to the name. */}}
{{- $name := include "quorate.name" . }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $name) }}
  {{- fail (printf "the name %q must begin with a letter, and have at most 52 letters, digits and inner hyphens; set global.name, or choose another release name" $name) }}
{{- end }}

{{- /* A parent chart shares all its global values, so only a chart of its own can refuse some. */}}
{{- $unknown := omit .Values.global "name" "image" "imagePullPolicy" "imagePullSecrets" "datacenter" "secretFile" "execProbes" "metrics" }}
{{- if and .Chart.IsRoot $unknown }}
  {{- range pick $unknown "acls" "tls" "gossipEncryption" | keys | sortAlpha }}
    {{- fail (printf "remove global.%s; the secret file turns on ACLs, TLS and gossip encryption" .) }}
  {{- end }}
  {{- fail (printf "this chart has no value global.%s; settings of the agent belong into server.extraConfig and client.extraConfig" (keys $unknown | sortAlpha | first)) }}
{{- end }}

{{- if hasKey .Values "externalServers" }}
  {{- fail "remove externalServers; for servers elsewhere, set server.enabled to false, and list them in client.join" }}
{{- end }}

{{- /* Templates for other programs, such as the agent's {{ GetPrivateIP }}, pass as text. */}}
{{- $helmTemplate := `\{\{-? *(template|include) |\{\{[^}]*\.(Release|Values|Chart)\.` }}
{{- range $section, $values := pick .Values "server" "client" "service" "dns" "ui" }}
  {{- range $key, $value := $values }}
    {{- if toJson $value | regexMatch $helmTemplate }}
      {{- fail (printf "%s.%s has a Helm template, which is not expanded; write out its result, and select pods by their label app.kubernetes.io/name" $section $key) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $hasServers := include "quorate.hasServers" . }}
{{- if not (or $hasServers (and .Values.client.enabled .Values.client.join)) }}
  {{- fail "without servers the release needs clients that join others; set client.enabled and client.join" }}
{{- end }}

{{- range .Values.client.join }}
  {{- if regexMatch `(^|\s)provider\s*=\s*"?k8s\b` . }}
    {{- fail "client.join cannot use provider=k8s, because clients have no token for the Kubernetes API; name the servers' Service instead, as NAME-servers.NAMESPACE.svc" }}
  {{- end }}
{{- end }}

{{- /* Without a secret file, the first caller of /v1/acl/bootstrap may get the management token. */}}
{{- if and .Values.server.enforceACLs (not .Values.global.secretFile.secretKey) }}
  {{- fail "server.enforceACLs needs a secret file; name it in global.secretFile.secretKey" }}
{{- end }}

{{- $service := .Values.ui.service | default dict }}
{{- $ingress := .Values.ui.ingress | default dict }}
{{- if include "quorate.isExposed" . }}
  {{- if not $hasServers }}
    {{- fail "ui.service and ui.ingress lead to the servers, and this release has none; remove those values" }}
  {{- end }}
  {{- if not .Values.server.enforceACLs }}
    {{- fail "ui.service and ui.ingress could expose an API without ACLs; set server.enforceACLs to true" }}
  {{- end }}
  {{- if and ($service.nodePort | default dict | values | compact) (not (has $service.type (list "NodePort" "LoadBalancer"))) }}
    {{- fail "ui.service.nodePort needs ui.service.type NodePort or LoadBalancer" }}
  {{- end }}
  {{- if and $ingress.enabled (not $ingress.hosts) }}
    {{- fail "ui.ingress needs hosts, such as [{host: quorate.example.com}]" }}
  {{- end }}
  {{- if and $ingress.enabled (not $ingress.tls) (not $ingress.allowPlainHTTP) }}
    {{- fail "ui.ingress would carry tokens in plain text; set ui.ingress.tls, or set ui.ingress.allowPlainHTTP to true if TLS ends elsewhere" }}
  {{- end }}
{{- else if and .Values.ui.enabled $ingress.enabled }}
  {{- fail "ui.ingress needs the Service that ui.service.enabled turns off" }}
{{- end }}

{{- $dns := .Values.dns | default dict }}
{{- if and (eq (toString $dns.type) "NodePort") (not $dns.nodePort) }}
  {{- fail "dns.type NodePort needs dns.nodePort, such as 30053, because Kubernetes may choose different ports for UDP and TCP" }}
{{- end }}
{{- if and $dns.nodePort (not (has $dns.type (list "NodePort" "LoadBalancer"))) }}
  {{- fail "dns.nodePort needs dns.type NodePort or LoadBalancer" }}
{{- end }}

{{- /* Other ports or another selector could expose an open API. */}}
{{- range $key, $values := dict "dns" .Values.dns "ui.service" $service }}
  {{- $spec := include "quorate.yaml" (($values).additionalSpec | default dict) | fromYaml }}
  {{- if pick $spec "ports" "selector" "type" }}
    {{- fail (printf "%s.additionalSpec may not have ports, selector or type, which the chart sets" $key) }}
  {{- end }}
{{- end }}
