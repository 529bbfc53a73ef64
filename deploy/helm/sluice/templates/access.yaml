{{- if and (include "sluice.closed" .) (not .Values.access.secretName) }}
{{- if not (lookup "v1" "Secret" .Release.Namespace (include "sluice.accessSecret" .)) }}
{{- $token := printf "slc_%s" (randAlphaNum 43) }}
# A hook creates the secret once. If it were part of the release, a rollback would restore a token or secret that has been replaced.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "sluice.accessSecret" . }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/resource-policy: keep
stringData:
  token: {{ $token | quote }}
  cluster-secret: {{ randAlphaNum 43 | quote }}
  tokens: {{ printf "admin:%s" ($token | sha256sum) | quote }}
{{- end }}
{{- end }}
