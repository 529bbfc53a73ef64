{{- if (.Values.ingress).enabled }}
{{- with .Values.ingress }}
{{- if not .hosts }}
{{- fail "ingress.enabled needs a host: set ingress.hosts, such as [{ host: sluice.example.org }]" }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "sluice.name" $ }}
  labels: {{- include "sluice.labels" $ | nindent 4 }}
  {{- with .annotations }}
  annotations: {{- include "sluice.strings" . | nindent 4 }}
  {{- end }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with .tls }}
  tls: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range .hosts }}
    - host: {{ quote .host }}
      http:
        paths:
          {{- range .paths | default (list (dict "path" "/")) }}
          - path: {{ quote .path }}
            pathType: {{ .pathType | default "Prefix" }}
            backend: { service: { name: {{ include "sluice.name" $ }}, port: { name: rest } } }
          {{- end }}
    {{- end }}
{{- end }}
{{- end }}
