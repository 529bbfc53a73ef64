{{/* The parts that the pods of the StatefulSet share with those of the recovery jobs. */}}

{{/*
Each pod has its own copy of sluice.yaml in an annotation. If a mistake stops a rollout, the other pods still restart with the settings
that worked. Log collectors copy annotations into their records, so settings with a credential stay in the shared ConfigMap.
*/}}
{{- define "sluice.settingsAnnotation" -}}
{{- if include "sluice.hasCredentials" . -}}
checksum/settings: {{ include "sluice.settings" . | sha256sum }}
{{- else -}}
sluice.io/settings: |
  {{- include "sluice.settings" . | trim | nindent 2 }}
{{- end -}}
{{- end -}}

{{/* Takes a map. Returns it without its nulls, which remove defaults. */}}
{{- define "sluice.withoutNulls" -}}
{{- $fields := dict -}}
{{- range $key, $value := . }}{{ if not (kindIs "invalid" $value) }}{{ $_ := set $fields $key $value }}{{ end }}{{ end -}}
{{- toJson $fields -}}
{{- end -}}

{{- define "sluice.pod" -}}
{{- /* `helm upgrade --reuse-values` hides the defaults that the installed chart did not have. */ -}}
{{- $default := dict "runAsNonRoot" true "runAsUser" 65532 "fsGroup" 65532 "seccompProfile" (dict "type" "RuntimeDefault") -}}
securityContext: {{ include "sluice.withoutNulls" (.Values.podSecurityContext | default $default) }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with include "sluice.serviceAccount" . }}
serviceAccountName: {{ . }}
{{- end }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "sluice.volumes" -}}
- name: config
  {{- if include "sluice.hasCredentials" . }}
  configMap: { name: {{ include "sluice.name" . }} }
  {{- else }}
  downwardAPI:
    items: [{ path: sluice.yaml, fieldRef: { fieldPath: "metadata.annotations['sluice.io/settings']" } }]
  {{- end }}
- name: sluice-shared
  configMap: { name: {{ include "sluice.name" . }} }
{{- if include "sluice.setsConnectorsDir" . }}
- name: sluice-connectors
  configMap: { name: {{ include "sluice.name" . }}-connectors, optional: true }
{{- end }}
- name: tmp
  emptyDir: {}
{{- if include "sluice.closed" . }}
- name: access
  secret: { secretName: {{ include "sluice.accessSecret" . }}, items: [{ key: tokens, path: tokens }], defaultMode: 0440 }
{{- end }}
{{- with .Values.peerTLS.secretName }}
- name: peer-tls
  secret: { secretName: {{ . }}, defaultMode: 0440 }
{{- end }}
{{- with (.Values.restTLS).secretName }}
- name: rest-tls
  secret: { secretName: {{ . }}, defaultMode: 0440 }
{{- end }}
{{- with .Values.extraVolumes }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end -}}

{{- define "sluice.container" -}}
image: "{{ .Values.image.repository }}:{{ include "sluice.quote" (.Values.image.tag | default .Chart.AppVersion) | trimAll "\"" }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- with .Values.envFromSecrets }}
envFrom:
  {{- range . }}
  - secretRef: { name: {{ . }} }
  {{- end }}
{{- end }}
resources: {{- toYaml .Values.resources | nindent 2 }}
{{- $default := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
securityContext: {{ include "sluice.withoutNulls" (.Values.securityContext | default $default) }}
volumeMounts:
  - { name: data, mountPath: /var/lib/sluice }
  - { name: config, mountPath: /etc/sluice, readOnly: true }
  - { name: sluice-shared, mountPath: /etc/sluice-shared, readOnly: true }
  - { name: tmp, mountPath: /tmp }
  {{- if include "sluice.setsConnectorsDir" . }}
  - { name: sluice-connectors, mountPath: /etc/sluice-chart-connectors, readOnly: true }
  {{- end }}
  {{- if include "sluice.closed" . }}
  - { name: access, mountPath: /etc/sluice-access, readOnly: true }
  {{- end }}
  {{- if .Values.peerTLS.secretName }}
  - { name: peer-tls, mountPath: /etc/sluice-peer-tls, readOnly: true }
  {{- end }}
  {{- if (.Values.restTLS).secretName }}
  - { name: rest-tls, mountPath: /etc/sluice-rest-tls, readOnly: true }
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{/* The variables that follow POD_NAME. Those in the value `env` replace the chart's, since server-side apply rejects duplicates. */}}
{{- define "sluice.env" -}}
{{- $own := list -}}
{{- range .Values.env }}{{ $own = append $own .name }}{{ end -}}
{{- range include "sluice.chartEnv" . | fromYamlArray }}
{{- if not (has .name $own) }}
{{ list . | toYaml }}
{{- end }}
{{- end }}
{{- range .Values.env }}
- name: {{ quote .name }}
  {{- if .valueFrom }}
  valueFrom: {{ toJson .valueFrom }}
  {{- else }}
  value: {{ include "sluice.quote" (get . "value") }}
  {{- end }}
{{- end }}
{{- end -}}

{{- define "sluice.chartEnv" -}}
{{- if include "sluice.mirror" . }}
{{- with (.Values.mirror.password).secretName }}
- name: SLUICE_MIRROR_PASSWORD
  valueFrom: { secretKeyRef: { name: {{ . }}, key: {{ $.Values.mirror.password.key | default "password" }} } }
{{- end }}
{{- else }}
- name: SLUICE_NODE_ID
  value: "$(POD_NAME)"
- name: SLUICE_REST_ADVERTISED
  value: "$(POD_NAME).{{ include "sluice.name" . }}-peers.{{ .Release.Namespace }}.svc:8083"
- name: SLUICE_PEER_ADVERTISED
  value: "$(POD_NAME).{{ include "sluice.name" . }}-peers.{{ .Release.Namespace }}.svc:8093"
{{- if and .Values.zoneLabel (not (include "sluice.setting" (list . "node.zone"))) }}
- name: SLUICE_NODE_ZONE
  valueFrom: { fieldRef: { fieldPath: "metadata.labels['{{ .Values.zoneLabel }}']" } }
{{- end }}
{{- end }}
{{- if include "sluice.setsJoin" . }}
# The seeds depend on the number of pods, whose change must not restart them.
- name: SLUICE_CLUSTER_JOIN
  valueFrom: { configMapKeyRef: { name: {{ include "sluice.name" . }}, key: cluster.join } }
{{- end }}
{{- if include "sluice.setsConnectorsDir" . }}
# An older image ignores a variable that it does not know, but would reject such a line in sluice.yaml.
- name: SLUICE_CONNECTORS_DIR
  value: /etc/sluice-chart-connectors
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{- $paths := list }}
{{- range . }}{{ $paths = append $paths .mountPath }}{{ end }}
# The node adds these directories to the default of config.providers.file.paths.
- name: EXTRA_VOLUME_MOUNTS
  value: {{ join ":" $paths | quote }}
{{- end }}
{{- $alsoAccept := include "sluice.alsoAccept" . }}
{{- if eq $alsoAccept "plain" }}
- name: SLUICE_PEER_TLS_OPTIONAL
  value: "true"
{{- end }}
{{- with include "sluice.setting" (list . "rest.tls.cert") }}
# Commands in the pod, such as the preStop hook, recognize their node by its certificate, whichever names that has.
- name: SLUICE_URL
  value: https://localhost:8083
- name: SLUICE_PINNED_CERT
  value: {{ quote . }}
{{- end }}
{{- if include "sluice.closed" . }}
- name: SLUICE_ACCESS_REQUIRED
  value: {{ ne $alsoAccept "plain" | quote }}
- name: SLUICE_ACCESS_TOKENS
  value: /etc/sluice-access/tokens
- name: SLUICE_TOKEN
  valueFrom: { secretKeyRef: { name: {{ include "sluice.accessSecret" . }}, key: token } }
{{- if not (include "sluice.setting" (list . "peer.tls.cert")) }}
- name: SLUICE_CLUSTER_SECRET
  valueFrom: { secretKeyRef: { name: {{ include "sluice.accessSecret" . }}, key: cluster-secret } }
- name: SLUICE_CLUSTER_SECRET_PREVIOUS
  valueFrom: { secretKeyRef: { name: {{ include "sluice.accessSecret" . }}, key: cluster-secret-previous, optional: true } }
{{- else if eq $alsoAccept "secret" }}
- name: SLUICE_CLUSTER_SECRET_PREVIOUS
  valueFrom: { secretKeyRef: { name: {{ include "sluice.accessSecret" . }}, key: cluster-secret } }
{{- end }}
{{- else if not (include "sluice.setting" (list . "access.required")) }}
# Without this, the ports would stay on loopback, where neither the services nor the other pods reach them.
- name: SLUICE_ACCESS_REQUIRED
  value: "false"
{{- end }}
{{- end -}}
