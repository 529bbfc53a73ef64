{{- include "sluice.checkName" . -}}
{{- include "sluice.checkStorage" . -}}
{{- $mirror := include "sluice.mirror" . -}}
{{- $scheme := include "sluice.setting" (list . "rest.tls.cert") | empty | ternary "HTTP" "HTTPS" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "sluice.name" . }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
  annotations:
    sluice.io/replicas: {{ include "sluice.requestedReplicas" . | quote }}
spec:
  serviceName: {{ include "sluice.name" . }}-peers
  {{- with include "sluice.replicas" . }}
  replicas: {{ . }}
  {{- end }}
  # Nodes find each other in any order; rolling replacement goes one by one and waits for readiness.
  podManagementPolicy: Parallel
  # Without a partition, Kubernetes recreates the first pods from the previous template while a rollout has not reached them.
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels: {{- include "sluice.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "sluice.labels" . | nindent 8 }}
        {{- range $key, $value := .Values.podLabels }}
        {{ $key }}: {{ include "sluice.quote" $value }}
        {{- end }}
      # Nodes read their settings when they start, so other settings roll the pods. Another number of replicas does not.
      annotations:
        {{- include "sluice.settingsAnnotation" . | nindent 8 }}
        {{- range $key, $value := .Values.podAnnotations }}
        {{ $key }}: {{ include "sluice.quote" $value }}
        {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- include "sluice.pod" . | nindent 6 }}
      {{- if $mirror }}
      # A service named sluice-mirror would add variables that look like settings.
      enableServiceLinks: false
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{ toYaml . | indent 10 | trim }}
          {{- if not (hasKey . "labelSelector") }}
          labelSelector:
            matchLabels: {{- include "sluice.labels" $ | nindent 14 }}
          {{- end }}
        {{- end }}
      {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if not (hasKey (.Values.affinity | default dict) "podAntiAffinity") }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "sluice.labels" . | nindent 20 }}
        {{- end }}
      containers:
        - name: sluice
          {{- include "sluice.container" . | nindent 10 }}
          {{- if $mirror }}
          args: ["mirror", "--config", "$(SETTINGS_FILE)", "--every", "1m"]
          {{- else }}
          args: ["serve", "--config", "$(SETTINGS_FILE)"]
          {{- end }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: SETTINGS_FILE
              valueFrom: { configMapKeyRef: { name: {{ include "sluice.name" . }}, key: settings-file } }
            {{- include "sluice.env" . | trim | nindent 12 }}
          ports:
            - { name: rest, containerPort: 8083 }
            {{- if not $mirror }}
            - { name: peer, containerPort: 8093 }
          # The node hands its tasks over before it is told to stop. Should that fail, SIGTERM drains as well.
          lifecycle:
            preStop:
              exec:
                command: ["/usr/local/bin/sluice", "cluster", "drain", "--until-restart", "--wait", "{{ .Values.drainSeconds }}s"]
            {{- end }}
          # A rolling update stops at a pod that is not ready, such as one that cannot reach Kafka while the others can.
          readinessProbe:
            httpGet: { path: /readyz, port: rest, scheme: {{ $scheme }} }
            periodSeconds: 2
          livenessProbe:
            httpGet: { path: /healthz, port: rest, scheme: {{ $scheme }} }
            periodSeconds: 10
            failureThreshold: 6
      volumes: {{- include "sluice.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
