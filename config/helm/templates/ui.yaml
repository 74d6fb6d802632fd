{{- if include "quorate.isExposed" . }}
{{- $name := include "quorate.name" . }}
{{- $service := .Values.ui.service | default dict }}
{{- $ingress := .Values.ui.ingress | default dict }}
{{- $httpPort := ($service.port).http | default 80 -}}

apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-ui
  namespace: {{ quote .Release.Namespace }}
  {{- include "quorate.fields" (list 2 (pick $service "annotations")) }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  # The second label leaves out pods without server.enforceACLs, as during a rollout or a rollback.
  selector: {app.kubernetes.io/name: {{ $name }}, quorate/default-policy: deny}
  ports:
    - name: http
      port: {{ $httpPort }}
      targetPort: 8500
      {{- with ($service.nodePort).http }}
      nodePort: {{ . }}
      {{- end }}
    - name: https
      port: {{ ($service.port).https | default 443 }}
      targetPort: 8501
      {{- with ($service.nodePort).https }}
      nodePort: {{ . }}
      {{- end }}
  {{- with $service.additionalSpec }}{{ include "quorate.yaml" . | nindent 2 }}{{ end }}
{{- if $ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}-ui
  namespace: {{ quote .Release.Namespace }}
  {{- include "quorate.fields" (list 2 (pick $ingress "annotations")) }}
spec:
  {{- include "quorate.fields" (list 2 (pick $ingress "ingressClassName" "tls")) }}
  rules:
    {{- range $ingress.hosts }}
    - host: {{ quote .host }}
      http:
        paths:
          {{- range .paths | default (list "/") }}
          - path: {{ quote . }}
            pathType: {{ $ingress.pathType | default "Prefix" }}
            backend:
              service: {name: {{ $name }}-ui, port: {number: {{ $httpPort }}}}
          {{- end }}
    {{- end }}
{{- end }}
{{- end }}
