{{- if include "quorate.hasServers" . }}
{{- $name := include "quorate.name" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-server
  namespace: {{ quote .Release.Namespace }}
  {{- include "quorate.fields" (list 2 .Values.server.serviceAccount) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-server
  namespace: {{ quote .Release.Namespace }}
rules:
  # For provider=k8s.
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-server
  namespace: {{ quote .Release.Namespace }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-server}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-server}
---
# Each installation has its own, so that removing one takes nothing from another.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-server.{{ .Release.Namespace }} # your namespace
rules:
  # For cloud.enabled: the own zone, and whether the pod of an agent in any namespace is gone.
  - {apiGroups: [""], resources: [pods, nodes], verbs: [get]}
  # For clients that enrol with their service account.
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-server.{{ .Release.Namespace }} # your namespace
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-server.{{ .Release.Namespace }} # your namespace
subjects:
  - kind: ServiceAccount
    name: {{ $name }}-server
    namespace: {{ quote .Release.Namespace }} # your namespace
{{- end }}
