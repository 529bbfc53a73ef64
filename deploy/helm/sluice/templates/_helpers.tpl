{{- define "sluice.labels" -}}
app.kubernetes.io/name: sluice
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{/* A scalar as a quoted string. Helm reads all numbers as floats, which `quote` alone would print as 1.048576e+06. */}}
{{- define "sluice.quote" -}}
{{- if kindIs "float64" . }}{{ toJson . | quote }}{{ else }}{{ quote . }}{{ end -}}
{{- end -}}

{{/* The number of pods, or the lowest number if the autoscaler chooses it. */}}
{{- define "sluice.size" -}}
{{- if (.Values.autoscaling).enabled }}{{ .Values.autoscaling.minReplicas }}{{ else }}{{ .Values.replicas }}{{ end -}}
{{- end -}}

{{/* The replicas of the StatefulSet, or nothing to leave them to the autoscaler. */}}
{{- define "sluice.replicas" -}}
{{- $size := include "sluice.size" . -}}
{{- $step := include "sluice.recoveryStep" . -}}
{{- if include "sluice.mirror" . -}}
1
{{- else if eq $step "rejoin" -}}
{{- max $size (add1 (first .Values.recovery.pods)) -}}
{{- else if $step -}}
0
{{- else if (.Values.autoscaling).enabled -}}
{{- /* Removing the field from a running StatefulSet would scale it to one pod. */ -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}{{ max $size .spec.replicas }}{{ end -}}
{{- else -}}
{{- $size -}}
{{- end -}}
{{- end -}}

{{/*
The seeds are the pods that always exist, since a majority of them must run to form a cluster. Two pods are also a majority of three. A
recovered pod is the only seed, so that the empty ones cannot form a second cluster.
*/}}
{{- define "sluice.join" -}}
{{- $pods := include "sluice.size" . | max 3 | int | until -}}
{{- if include "sluice.recoveryStep" . -}}
{{- $pods = .Values.recovery.pods -}}
{{- else if eq (include "sluice.size" .) "1" -}}
{{- $pods = list 0 -}}
{{- end -}}
{{- range $i, $pod := $pods -}}
{{- if $i }},{{ end }}{{ $.Release.Name }}-{{ $pod }}.{{ $.Release.Name }}-peers.{{ $.Release.Namespace }}.svc:8093
{{- end -}}
{{- end -}}

{{/* The current step of recovering from a lost majority, or nothing. */}}
{{- define "sluice.recoveryStep" -}}
{{- with (.Values.recovery).step -}}
{{- if not $.Values.recovery.pods -}}
{{- fail "recovery.step needs the numbers of the pods, such as --set 'recovery.pods={0}'" -}}
{{- else if and (ne . "inspect") (gt (len $.Values.recovery.pods) 1) -}}
{{- fail "recovering several pods would create several clusters: set recovery.pods to the one pod with the most recent log" -}}
{{- end -}}
{{- . -}}
{{- end -}}
{{- end -}}

{{- define "sluice.accessSecret" -}}
{{- .Values.access.secretName | default (printf "%s-access" .Release.Name) -}}
{{- end -}}

{{/* Whether the nodes ask callers and each other who they are: in new releases, and in those that were installed so. */}}
{{- define "sluice.closed" -}}
{{- if .Values.access.enabled -}}
{{- if or .Values.access.secretName .Release.IsInstall (lookup "v1" "Secret" .Release.Namespace (printf "%s-access" .Release.Name)) -}}
yes
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Whether the release is one pod that runs `sluice mirror`. */}}
{{- define "sluice.mirror" -}}
{{- if (.Values.mirror).enabled -}}
{{- if not (or .Values.mirror.url .Values.mirror.databases) -}}
{{- fail "mirror.enabled needs a database: set mirror.url, such as postgres://sluice@db/shop" -}}
{{- end -}}
{{- if .Values.peerTLS.secretName -}}
{{- fail "a mirror has no peers: remove peerTLS.secretName" -}}
{{- else if or (.Values.autoscaling).enabled (.Values.recovery).step -}}
{{- fail "a mirror is a single pod: remove autoscaling.enabled and recovery.step" -}}
{{- end -}}
yes
{{- else if or (.Values.mirror).url (.Values.mirror).databases -}}
{{- fail "mirror.url and mirror.databases have no effect in a cluster: set mirror.enabled=true" -}}
{{- end -}}
{{- end -}}

{{/* The name of the pods' service account, or nothing for the namespace's default. */}}
{{- define "sluice.serviceAccount" -}}
{{- with .Values.serviceAccount -}}
{{- if .name }}{{ .name }}{{ else if .create }}{{ $.Release.Name }}{{ end -}}
{{- end -}}
{{- end -}}
