{{/* Copies the nested map .from into the map .into, under dotted names that begin with .prefix. */}}
{{- define "sluice.flatten" -}}
{{- range $key, $value := .from -}}
{{- $name := print $.prefix $key -}}
{{- if kindIs "map" $value -}}
{{- include "sluice.flatten" (dict "into" $.into "from" $value "prefix" (print $name ".")) -}}
{{- else if not (kindIs "invalid" $value) -}}
{{- $_ := set $.into $name $value -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The lines of sluice.yaml that do not depend on the number of pods. The value `settings` overrides those of the chart. */}}
{{- define "sluice.settings" -}}
{{- $all := dict -}}
{{- range list (include "sluice.chartSettings" . | fromYaml) .Values.settings -}}
{{- include "sluice.flatten" (dict "into" $all "from" . "prefix" "") -}}
{{- end -}}
{{- range $name, $value := $all }}
{{ $name }}: {{ toRawJson $value }}
{{- end -}}
{{- end -}}

{{- define "sluice.chartSettings" -}}
lake.url: {{ .Values.lake.url | quote }}
log.format: json
{{- if include "sluice.mirror" . }}
rest.listen: ":8083"
mirror.data: /var/lib/sluice/mirror
{{- with .Values.mirror.url }}
mirror.url: {{ quote . }}
{{- end }}
mirror.properties: {{ toJson .Values.mirror.properties }}
mirror.databases: {{ toJson .Values.mirror.databases }}
{{- else }}
data.dir: /var/lib/sluice
kafka.bootstrap.servers: {{ toJson .Values.kafka.bootstrapServers }}
{{- end }}
{{- if .Values.mysql.enabled }}
mysql.listen: ":3306"
{{- end }}
{{- if .Values.peerTLS.secretName }}
peer.tls.ca: /etc/sluice-peer-tls/ca.crt
peer.tls.cert: /etc/sluice-peer-tls/tls.crt
peer.tls.key: /etc/sluice-peer-tls/tls.key
{{- end }}
{{- if (.Values.restTLS).secretName }}
rest.tls.cert: /etc/sluice-rest-tls/tls.crt
rest.tls.key: /etc/sluice-rest-tls/tls.key
{{- end }}
{{- end -}}

{{/* Takes the root and the name of a setting. Returns its value in `env` or else in sluice.yaml, or nothing. */}}
{{- define "sluice.setting" -}}
{{- $value := get (include "sluice.settings" (first .) | fromYaml) (last .) -}}
{{- range (first .).Values.env -}}
{{- if eq .name (print "SLUICE_" (last $ | upper | replace "." "_")) }}{{ $value = .value | default "" }}{{ end -}}
{{- end -}}
{{- $value -}}
{{- end -}}

{{/* Whether sluice.yaml seems to contain a credential, by the name of a setting or as part of a URL. */}}
{{- define "sluice.hasCredentials" -}}
{{- $names := `password|passwd|passphrase|secret|credential|token\b|salt|jaas|user\.?info|(keystore|private|access|account|api)[._-]?key` -}}
{{- $setting := printf `^[^:\n]*(%s)[^:\n]*: ` $names -}}
{{- $parameter := printf `(%s|\bsig)\w*=` $names -}}
{{- $pattern := printf `(?im)%s|%s|://[^/@\s]*:[^@\s]*@` $setting $parameter -}}
{{- if include "sluice.settings" . | regexMatch $pattern }}yes{{ end -}}
{{- end -}}

{{/* Whether the chart chooses the seeds. */}}
{{- define "sluice.setsJoin" -}}
{{- if not (or (include "sluice.mirror" .) (include "sluice.setting" (list . "cluster.join"))) }}yes{{ end -}}
{{- end -}}

{{/* Whether the chart provides the directory of connector files. */}}
{{- define "sluice.setsConnectorsDir" -}}
{{- if not (include "sluice.setting" (list . "connectors.dir")) }}yes{{ end -}}
{{- end -}}
