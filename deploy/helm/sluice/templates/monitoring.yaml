{{- if .Values.monitoring.alerts }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "sluice.name" . }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- .Files.Get "monitoring/alerts.yaml" | fromYaml | toYaml | nindent 2 }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "sluice.name" . }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "sluice.labels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: rest
      path: /metrics
      {{- if include "sluice.setting" (list . "rest.tls.cert") }}
      scheme: https
      tlsConfig:
        {{- with .Values.monitoring.tlsConfig }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        serverName: {{ include "sluice.name" . }}.{{ .Release.Namespace }}.svc
        {{- with (.Values.restTLS).secretName }}
        ca: { secret: { name: {{ . }}, key: ca.crt } }
        {{- end }}
        {{- end }}
      {{- end }}
      {{- if .Values.access.enabled }}
      authorization:
        credentials:
          name: {{ .Values.monitoring.token.secretName | default (include "sluice.accessSecret" .) }}
          key: {{ .Values.monitoring.token.key }}
      {{- end }}
{{- end }}
{{- if .Values.monitoring.dashboards }}
---
# Grafana's sidecar finds boards by this label.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "sluice.name" . }}-dashboards
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    grafana_dashboard: "1"
data:
  {{- (.Files.Glob "monitoring/*.json").AsConfig | nindent 2 }}
{{- end }}
