{{- $name := include "quorate.name" . }}
{{- $dns := .Values.dns | default dict }}
{{- if ne (toString $dns.enabled) "false" -}}
# For resolvers. Without a quorum no pod is ready, but each still answers DNS from its own data.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-dns
  namespace: {{ quote .Release.Namespace }}
  {{- include "quorate.fields" (list 2 (pick $dns "annotations")) }}
spec:
  {{- if and $dns.type (ne $dns.type "ClusterIP") }}
  type: {{ $dns.type }}
  {{- end }}
  {{- include "quorate.fields" (list 2 (pick $dns "clusterIP")) }}
  {{- if include "quorate.hasServers" . }}
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: {{ $name }}}
  {{- else }}
  # A client stays ready without a quorum.
  selector: {app.kubernetes.io/name: {{ $name }}-client}
  {{- end }}
  ports:
    - {name: dns, port: 53, targetPort: 8600{{ with $dns.nodePort }}, nodePort: {{ . }}{{ end }}}
    - {name: dns-udp, port: 53, targetPort: 8600, protocol: UDP{{ with $dns.nodePort }}, nodePort: {{ . }}{{ end }}}
  {{- with $dns.additionalSpec }}{{ include "quorate.yaml" . | nindent 2 }}{{ end }}
{{- end }}
