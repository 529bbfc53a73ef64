{{/* The name of the StatefulSet and the service, with which the names of all other objects begin. */}}
{{- define "sluice.name" -}}
{{- .Values.fullnameOverride | default .Release.Name -}}
{{- end -}}

{{- define "sluice.labels" -}}
app.kubernetes.io/name: sluice
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{/* A scalar as a quoted string. Helm reads all numbers as floats, which `quote` alone would print as 1.048576e+06. */}}
{{- define "sluice.quote" -}}
{{- if kindIs "float64" . }}{{ toJson . | quote }}{{ else }}{{ quote . }}{{ end -}}
{{- end -}}

{{/* A map of scalars, with each value as a string. */}}
{{- define "sluice.strings" -}}
{{- $lines := list -}}
{{- range $key, $value := . }}{{ $lines = append $lines (printf "%s: %s" $key (include "sluice.quote" $value)) }}{{ end -}}
{{- join "\n" $lines -}}
{{- end -}}

{{/* The number of pods, or the lowest number if the autoscaler chooses it. */}}
{{- define "sluice.size" -}}
{{- if (.Values.autoscaling).enabled }}{{ .Values.autoscaling.minReplicas }}{{ else }}{{ .Values.replicas }}{{ end -}}
{{- end -}}

{{/*
The seeds are the pods that always exist, since a majority of them must run to form a cluster. Two pods are also a majority of three. A
recovered pod is the only seed, so that the empty ones cannot form a second cluster.
*/}}
{{- define "sluice.join" -}}
{{- $name := include "sluice.name" . -}}
{{- $pods := include "sluice.size" . | max 3 | int | until -}}
{{- if include "sluice.recoveryStep" . -}}
{{- $pods = .Values.recovery.pods -}}
{{- else if eq (include "sluice.size" .) "1" -}}
{{- $pods = list 0 -}}
{{- end -}}
{{- range $i, $pod := $pods -}}
{{- if $i }},{{ end }}{{ $name }}-{{ $pod }}.{{ $name }}-peers.{{ $.Release.Namespace }}.svc:8093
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
{{- .Values.access.secretName | default (printf "%s-access" (include "sluice.name" .)) -}}
{{- end -}}

{{/*
Whether the nodes ask callers and each other who they are. A release that was installed without access remains open until the operator
starts the change with peerTLS.alsoAccept, because its pods could not reach those that have a secret.
*/}}
{{- define "sluice.closed" -}}
{{- if .Values.access.enabled -}}
{{- $closing := eq (include "sluice.alsoAccept" .) "plain" -}}
{{- $secret := lookup "v1" "Secret" .Release.Namespace (include "sluice.accessSecret" .) -}}
{{- if or .Values.access.secretName .Release.IsInstall $closing $secret -}}
yes
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The other kind of node with which the pods communicate during a change of TLS: plain, secret, or nothing. */}}
{{- define "sluice.alsoAccept" -}}
{{- with .Values.peerTLS.alsoAccept -}}
{{- $certificates := include "sluice.setting" (list $ "peer.tls.cert") -}}
{{- if and (eq . "secret") (not (and $certificates $.Values.access.enabled)) -}}
{{- fail "peerTLS.alsoAccept=secret is for changing between the secret and certificates: set peerTLS.secretName and access.enabled" -}}
{{- end -}}
{{- if not (or $certificates $.Values.access.enabled) -}}
{{- fail "peerTLS.alsoAccept=plain is for turning TLS on or off, but there is no TLS: set access.enabled or peerTLS.secretName" -}}
{{- end -}}
{{- . -}}
{{- end -}}
{{- end -}}

{{/* Whether the release is one pod that runs `sluice mirror`. */}}
{{- define "sluice.mirror" -}}
{{- if (.Values.mirror).enabled -}}
{{- if not (or .Values.mirror.url .Values.mirror.databases) -}}
{{- fail "mirror.enabled needs a database: set mirror.url, such as postgres://sluice@db/shop" -}}
{{- end -}}
{{- if or .Values.peerTLS.secretName .Values.peerTLS.alsoAccept -}}
{{- fail "a mirror has no peers: remove the values under peerTLS" -}}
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
{{- if .name }}{{ .name }}{{ else if .create }}{{ include "sluice.name" $ }}{{ end -}}
{{- end -}}
{{- end -}}
