{{- $mirror := include "sluice.mirror" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "sluice.name" . }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
data:
  {{- if not $mirror }}
  cluster.join: {{ include "sluice.join" . | quote }}
  {{- end }}
  settings-file: {{ include "sluice.settingsFile" . }}
  sluice.yaml: |
    {{- include "sluice.sharedSettings" . | trim | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sluice.name" . }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
  {{- with (.Values.service).annotations }}
  annotations: {{- include "sluice.strings" . | nindent 4 }}
  {{- end }}
spec:
  {{- with (.Values.service).type }}
  type: {{ . }}
  {{- end }}
  selector: {{- include "sluice.labels" . | nindent 4 }}
  ports:
    - { name: rest, port: 8083, targetPort: rest }
    {{- if .Values.mysql.enabled }}
    - { name: mysql, port: 3306, targetPort: 3306 }
    {{- end }}
---
# Names of the single pods. They resolve before a pod is ready, so that the first nodes can find each other.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sluice.name" . }}-peers
  labels: {{- include "sluice.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "sluice.labels" . | nindent 4 }}
  ports:
    {{- if not $mirror }}
    - { name: peer, port: 8093, targetPort: peer }
    {{- end }}
    - { name: rest, port: 8083, targetPort: rest }
{{- if not $mirror }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "sluice.name" . }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "sluice.labels" . | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "sluice.name" . }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "sluice.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 8083 }{{ if .Values.mysql.enabled }}, { port: 3306 }{{ end }}]
    # Raft and peer RPC: from the nodes of this release only.
    - ports: [{ port: 8093 }]
      from:
        - podSelector:
            matchLabels: {{- include "sluice.labels" . | nindent 14 }}
{{- end }}
