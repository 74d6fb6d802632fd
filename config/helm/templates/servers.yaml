{{- if include "quorate.hasServers" . }}
{{- $name := include "quorate.name" . }}
{{- $server := .Values.server }}
{{- $replicas := int $server.replicas }}

{{- $settings := dict "auto_reload_config" true "ui_config" (dict "enabled" (ne (toString .Values.ui.enabled) "false")) }}
{{- $join := dict }}
{{- with .Values.global.secretFile.secretKey }}
  {{- $_ := set $join "secret_file" (print "/consul/config/" .) }}
  {{- $_ := set $settings "ports" (dict "https" 8501) }}
  {{- $_ := set $settings "cloud" (dict "enabled" true "provider" "k8s") }}
{{- end }}
{{- if has (toString (.Values.dns).type) (list "NodePort" "LoadBalancer") }}
  {{- $_ := set $settings "dns_config" (dict "trusted_cidrs" (list "0.0.0.0/0" "::/0")) }}
{{- end }}
{{- $rules := $server.enrolmentRules | default list }}
{{- if .Values.client.enabled }}
  {{- $rules = prepend $rules (include "quorate.clientRule" . | fromJson) }}
{{- end }}
{{- with $rules }}{{ $_ := set $join "rules" . }}{{ end }}
{{- with $join }}{{ $_ := set $settings "secure_join" . }}{{ end }}
{{- with $server.backup }}{{ $_ := set $settings "backup" . }}{{ end }}
{{- $labels := dict }}
{{- if $server.enforceACLs }}{{ $_ := set $labels "quorate/default-policy" "deny" }}{{ end }}
{{- $pod := dict "name" $name "global" .Values.global "values" $server "settings" $settings "labels" $labels -}}

apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  serviceName: {{ $name }}-servers
  # For a single server, set this and -bootstrap-expect to 1.
  replicas: {{ $replicas }}
  # No server is ready before the others have started.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  template:
    metadata:
      {{- include "quorate.podMetadata" $pod | nindent 6 }}
    spec:
      serviceAccountName: {{ $name }}-server
      automountServiceAccountToken: true
      {{- include "quorate.pod" $pod | nindent 6 }}
      {{- if kindIs "invalid" $server.affinity }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: {{ $name }}}
      {{- end }}
      {{- if kindIs "invalid" $server.topologySpreadConstraints }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # DoNotSchedule enforces the spread, but starts no pod on a node without a zone.
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: {{ $name }}}
      {{- end }}
      containers:
        - name: quorate
          args:
            - agent
            - -server
            # It stays at 3 for five servers. Otherwise shrinking would restart one while two others stop.
            - -bootstrap-expect={{ eq $replicas 1 | ternary 1 3 }}
            # The API lists a pod before DNS does.
            - -retry-join=provider=k8s namespace=$(POD_NAMESPACE) include_not_ready=true label_selector="app.kubernetes.io/name={{ $name }}"
            {{- include "quorate.commonArguments" $pod | nindent 12 }}
            {{- if $server.enforceACLs }}
            # A flag overrides all files, so no setting in the Secret can open the API.
            - -hcl=acl { enabled = true, default_policy = "deny" }
            {{- end }}
          {{- include "quorate.container" $pod | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /consul/data}
            - {name: settings, mountPath: /consul/config, readOnly: true}
      volumes:
        - name: settings
          projected:
            # Readable by the group of fsGroup only (octal 440).
            defaultMode: 288
            sources:
              {{- include "quorate.settingsFiles" . | nindent 14 }}
              - secret: {name: {{ include "quorate.secret" . }}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $server.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ $server.storage }}}
{{- end }}
