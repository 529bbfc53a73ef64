{{- $step := include "sluice.recoveryStep" . }}
{{- if has $step (list "inspect" "recover") }}
{{- range .Values.recovery.pods }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "sluice.name" $ }}-{{ $step }}-{{ . }}
  labels: {{- include "sluice.labels" $ | nindent 4 }}
spec:
  # The command fails, and is tried again, while the pod that is shutting down still locks the data directory.
  backoffLimit: 6
  # The pod does not have the release's labels, so that no service sends requests to it.
  template:
    metadata:
      annotations: {{- include "sluice.settingsAnnotation" $ | nindent 8 }}
    spec:
      restartPolicy: OnFailure
      {{- include "sluice.pod" $ | nindent 6 }}
      containers:
        - name: sluice
          {{- include "sluice.container" $ | nindent 10 }}
          args: ["cluster", "recover", "--config", "/etc/sluice/sluice.yaml"{{ if eq $step "inspect" }}, "--dry-run"{{ end }}]
          env:
            - name: POD_NAME
              value: {{ include "sluice.name" $ }}-{{ . }}
            {{- include "sluice.env" $ | trim | nindent 12 }}
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: data-{{ include "sluice.name" $ }}-{{ . }} }
        {{- include "sluice.volumes" $ | nindent 8 }}
{{- end }}
{{- end }}
