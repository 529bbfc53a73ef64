{{/*
What an upgrade takes from the objects in the cluster. `lookup` returns nothing to `helm template`, so everything here must also work
without it.
*/}}

{{/* The StatefulSet as it is in the cluster, in JSON. It is {} if there is none. */}}
{{- define "sluice.live" -}}
{{- lookup "apps/v1" "StatefulSet" .Release.Namespace (include "sluice.name" .) | toJson -}}
{{- end -}}

{{/* The number of pods that the values ask for, or "auto". The StatefulSet has it in an annotation, for the next upgrade. */}}
{{- define "sluice.requestedReplicas" -}}
{{- $step := include "sluice.recoveryStep" . -}}
{{- if include "sluice.mirror" . -}}
1
{{- else if eq $step "rejoin" -}}
{{- max (include "sluice.size" .) (add1 (first .Values.recovery.pods)) -}}
{{- else if $step -}}
0
{{- else if (.Values.autoscaling).enabled -}}
auto
{{- else -}}
{{- include "sluice.size" . -}}
{{- end -}}
{{- end -}}

{{/*
The replicas of the StatefulSet, or nothing to leave them to the autoscaler. After `kubectl scale` or an autoscaler has set the field,
server-side apply rejects any other number as a conflict, and removing the field may scale to one pod. So an upgrade repeats the number
that it finds, unless the values ask for a new one.
*/}}
{{- define "sluice.replicas" -}}
{{- $requested := include "sluice.requestedReplicas" . -}}
{{- $live := include "sluice.live" . | fromJson -}}
{{- if eq $requested "auto" -}}
{{- include "sluice.autoscaledReplicas" . -}}
{{- else if include "sluice.recoveryStep" . -}}
{{- $requested -}}
{{- else if not $live -}}
{{- max $requested (include "sluice.orphanedPods" . | default 0) -}}
{{- else if include "sluice.keepsScale" (list $live $requested) -}}
{{- int $live.spec.replicas -}}
{{- else -}}
{{- $requested -}}
{{- end -}}
{{- end -}}

{{/* Takes the live StatefulSet and the requested replicas. Returns whether the upgrade keeps the number of pods. */}}
{{- define "sluice.keepsScale" -}}
{{- $live := first . -}}
{{- $scaled := false -}}
{{- $serverSide := false -}}
{{- range $live.metadata.managedFields -}}
{{- $scaled = or $scaled (eq (get . "subresource") "scale") -}}
{{- $serverSide = or $serverSide (eq .operation "Apply") -}}
{{- end -}}
{{- $before := dig "metadata" "annotations" "sluice.io/replicas" "" $live -}}
{{- /* Version 0.1 of the chart wrote no annotation. */ -}}
{{- $unchanged := ternary (eq $before (last .)) $scaled (ne $before "") -}}
{{- /* With Helm 3, an upgrade starts a stopped cluster. */ -}}
{{- if and $unchanged (or $live.spec.replicas $serverSide) -}}
yes
{{- end -}}
{{- end -}}

{{- define "sluice.autoscaledReplicas" -}}
{{- $live := include "sluice.live" . | fromJson -}}
{{- if $live -}}
{{- /* An autoscaler does not start a StatefulSet that has no pods. */ -}}
{{- $live.spec.replicas | default .Values.autoscaling.minReplicas | int -}}
{{- else -}}
{{- include "sluice.orphanedPods" . -}}
{{- end -}}
{{- end -}}

{{/* The number of pods of a StatefulSet that was deleted to enlarge its volumes, or nothing. The new StatefulSet adopts them. */}}
{{- define "sluice.orphanedPods" -}}
{{- if .Release.IsUpgrade -}}
{{- $pods := 0 -}}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items -}}
{{- $ordinal := regexFind "[0-9]+$" .metadata.name -}}
{{- if eq .metadata.name (printf "%s-%s" (include "sluice.name" $) $ordinal) }}{{ $pods = atoi $ordinal | add1 | max $pods }}{{ end -}}
{{- end -}}
{{- with $pods }}{{ . }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* The number of bytes in a quantity. Kubernetes rewrites quantities, such as 1024Mi to 1Gi, so their texts cannot be compared. */}}
{{- define "sluice.bytes" -}}
{{- $units := dict "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "m" 1e-3 "Ki" 0x400 "Mi" 0x100000 "Gi" 0x40000000 -}}
{{- $units = merge $units (dict "Ti" 0x10000000000 "Pi" 0x4000000000000) -}}
{{- $unit := toString . | regexFind "[a-zA-Z]*$" -}}
{{- toString . | trimSuffix $unit | mulf (get $units $unit | default 1) | ceil | int64 -}}
{{- end -}}

{{/* Stops an upgrade with another storage.size before it has changed anything. The API server would reject only the StatefulSet. */}}
{{- define "sluice.checkStorage" -}}
{{- $live := include "sluice.live" . | fromJson -}}
{{- range ($live.spec).volumeClaimTemplates -}}
{{- $had := .spec.resources.requests.storage -}}
{{- $size := include "sluice.quote" $.Values.storage.size -}}
{{- $growth := sub (include "sluice.bytes" $.Values.storage.size) (include "sluice.bytes" $had) -}}
{{- if lt $growth 0 -}}
{{- fail (printf "storage.size is %s, but Kubernetes cannot shrink volumes: set it to %s" $size $had) -}}
{{- else if gt $growth 0 -}}
{{- $kubectl := print "kubectl -n " $.Release.Namespace -}}
{{- $claims := printf "$(%s get pvc -l app.kubernetes.io/name=sluice,app.kubernetes.io/instance=%s -o name)" $kubectl $.Release.Name -}}
{{- $lines := list
  (printf "storage.size has grown from %q to %s, but Kubernetes does not change the volumes of a StatefulSet." $had $size)
  "Run these commands, and then upgrade again. The pods keep running."
  (printf "  %s patch %s -p '{\"spec\":{\"resources\":{\"requests\":{\"storage\":%s}}}}'" $kubectl $claims $size)
  (printf "  %s delete statefulset %s --cascade=orphan" $kubectl $live.metadata.name) -}}
{{- fail (join "\n" $lines) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Stops an upgrade with another name, which would replace the cluster with an empty one that has no access control. */}}
{{- define "sluice.checkName" -}}
{{- if and .Release.IsUpgrade (not (include "sluice.live" . | fromJson)) -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
{{- if deepEqual .spec.selector.matchLabels (include "sluice.labels" $ | fromYaml) -}}
{{- fail (printf "a release cannot be renamed, because its volumes have its name: set fullnameOverride to %s" .metadata.name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
The file that a starting container reads. Usually that is its pod's own copy. If no pod is ready, as after a mistake in the first
installation, a rollout cannot proceed: the first new pod waits for a majority. Then the old pods must get the corrected settings, too.
*/}}
{{- define "sluice.settingsFile" -}}
{{- $live := include "sluice.live" . | fromJson -}}
{{- if and $live (not ($live.status).readyReplicas) -}}
/etc/sluice-shared/sluice.yaml
{{- else -}}
/etc/sluice/sluice.yaml
{{- end -}}
{{- end -}}

{{/*
The shared sluice.yaml. Pods of version 0.1 of the chart, and those with credentials in their settings, have no copy of their own. So the
file stays as it is while they may be working, unless the new pods need it, too.
*/}}
{{- define "sluice.sharedSettings" -}}
{{- $live := include "sluice.live" . | fromJson -}}
{{- $file := lookup "v1" "ConfigMap" .Release.Namespace (include "sluice.name" .) | dig "data" "sluice.yaml" "" -}}
{{- $converted := dig "spec" "template" "metadata" "annotations" "sluice.io/settings" "" $live -}}
{{- $rolling := ne (dig "status" "currentRevision" "" $live) (dig "status" "updateRevision" "" $live) -}}
{{- $inUse := and ($live.status).readyReplicas $file (or $rolling (not $converted)) -}}
{{- if and $inUse (not (include "sluice.hasCredentials" .)) -}}
{{- $file -}}
{{- else -}}
{{- include "sluice.settings" . -}}
{{- if include "sluice.setsJoin" . }}
cluster.join: {{ include "sluice.join" . | quote }}
{{- end -}}
{{- end -}}
{{- end -}}
