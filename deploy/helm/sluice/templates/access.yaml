{{- if and (include "sluice.closed" .) (not .Values.access.secretName) }}
{{- if not (lookup "v1" "Secret" .Release.Namespace (include "sluice.accessSecret" .)) }}
{{- $token := printf "slc_%s" (randAlphaNum 43) }}
{{- /* Even an empty list has fields, so this is empty only if the chart is rendered without access to the cluster. */}}
{{- $connected := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "sluice.accessSecret" . }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
  annotations:
    {{- if $connected }}
    # A hook creates the secret once. If it were part of the release, a rollback would restore a token or secret that has been replaced.
    helm.sh/hook: pre-install,pre-upgrade
    {{- else }}
    # Argo CD would recreate a hook at each sync without showing a difference. It must keep this secret once access.secretName names it.
    argocd.argoproj.io/sync-options: Prune=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    {{- end }}
    helm.sh/resource-policy: keep
stringData:
  token: {{ $token | quote }}
  cluster-secret: {{ randAlphaNum 43 | quote }}
  tokens: {{ printf "admin:%s" ($token | sha256sum) | quote }}
{{- end }}
{{- end }}
