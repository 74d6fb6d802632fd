{{- if include "quorate.hasServers" . }}
{{- $name := include "quorate.name" . }}
{{- $service := .Values.service | default dict -}}
# Clients find the servers through this Service, even while none is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-servers
  namespace: {{ quote .Release.Namespace }}
  {{- include "quorate.fields" (list 2 .Values.server.service) }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    - {name: server, port: 8300}
    - {name: gossip, port: 8301}
    - {name: gossip-udp, port: 8301, protocol: UDP}
---
# For applications.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  {{- include "quorate.fields" (list 2 (pick $service "annotations")) }}
spec:
  {{- include "quorate.fields" (list 2 (pick $service "clusterIP")) }}
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    - {name: http, port: 8500}
    - {name: https, port: 8501}
    - {name: dns, port: 53, targetPort: 8600}
    - {name: dns-udp, port: 53, targetPort: 8600, protocol: UDP}
{{- end }}
