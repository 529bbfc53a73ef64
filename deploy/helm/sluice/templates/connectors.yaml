{{- if include "sluice.setsConnectorsDir" . }}
# Every release has this directory, so that even the first connector needs no restart. A directory without files changes nothing.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "sluice.name" . }}-connectors
  labels: {{- include "sluice.labels" . | nindent 4 }}
{{- if kindIs "slice" .Values.connectors }}
data:
  # Errors name this file, so its name says what to edit.
  from-helm-value-connectors.json: {{ toRawJson .Values.connectors | quote }}
{{- end }}
{{- else if kindIs "slice" .Values.connectors }}
{{- fail "the value connectors has no effect, because the setting connectors.dir names another directory: remove one of them" }}
{{- end }}
