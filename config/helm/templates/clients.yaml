{{- if .Values.client.enabled }}
{{- $name := print (include "quorate.name" .) "-client" }}
{{- $digest := required "set client.caDigest to what `quorate secure-join show ca-digest FILE` prints" .Values.client.caDigest }}
{{- /* A pod that is lost with its node never returns under its name. */}}
{{- $settings := dict "advertise_reconnect_timeout" "5m" "ports" (dict "https" 8501) "secure_join" (dict "platform" "k8s" "ca_digest" $digest) }}
{{- $pod := dict "name" $name "global" .Values.global "values" .Values.client "settings" $settings "labels" dict "isClient" true -}}

apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  {{- include "quorate.fields" (list 2 .Values.client.serviceAccount) }}
---
# Leads to the client on the caller's node. Pod Security `restricted` forbids a host port.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  internalTrafficPolicy: Local
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    - {name: http, port: 8500}
    - {name: https, port: 8501}
    - {name: dns, port: 53, targetPort: 8600}
    - {name: dns-udp, port: 53, targetPort: 8600, protocol: UDP}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  # A node's old client serves until the new one is ready.
  updateStrategy:
    rollingUpdate: {maxSurge: 10%, maxUnavailable: 0}
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  template:
    metadata:
      {{- include "quorate.podMetadata" $pod | nindent 6 }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      {{- include "quorate.pod" $pod | nindent 6 }}
      containers:
        - name: quorate
          args:
            - agent
            {{- range .Values.client.join }}
            - {{ print "-retry-join=" . | replace "$" "$$" | toJson }}
            {{- else }}
            - -retry-join={{ include "quorate.name" . }}-servers.$(POD_NAMESPACE).svc
            {{- end }}
            {{- include "quorate.commonArguments" $pod | nindent 12 }}
          {{- include "quorate.container" $pod | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /consul/data}
            - {name: settings, mountPath: /consul/config, readOnly: true}
            - {name: token, mountPath: /var/run/secrets/quorate, readOnly: true}
      volumes:
        - {name: data, emptyDir: {}}
        - name: settings
          projected:
            sources:
              {{- include "quorate.settingsFiles" . | nindent 14 }}
        - name: token
          projected:
            sources:
              - serviceAccountToken: {path: token, audience: {{ include "quorate.audience" . }}, expirationSeconds: 600}
{{- end }}
