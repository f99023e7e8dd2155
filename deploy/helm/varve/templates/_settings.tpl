{{/* The settings on which ports, probes and volumes rely. The value `settings` cannot change them. */}}
{{- define "varve.ownSettings" -}}
log.dirs: /var/lib/varve/log
{{- if .Values.storage.ephemeral }}
{{- /*
The kubelet evicts a pod above its sizeLimit, which the file system does not show. Earlier releases refuse this setting,
and so do not run on disks whose records they would lose.
*/}}
varve.log.dir.max.bytes: "{{ include "varve.quantity" .Values.storage.size | mulf 0.9 | int64 }}"
{{- end }}
{{- if .Values.stateless }}
varve.default.replication.path: bucket
varve.default.replication.fallback: none
{{- end }}
varve.http.listen: ":9644"
{{ include "varve.listenerSettings" . }}
{{- if .Values.insecure }}
varve.open.listeners.enable: true
varve.http.security.protocol: PLAINTEXT
{{- else }}
varve.http.security.protocol: SASL_SSL
ssl.keystore.location: /etc/varve/tls/keystore.pem
{{- if .Values.tls.privateKeyKey }}
varve.ssl.key.location: /etc/varve/tls/key.pem
{{- end }}
{{- if .Values.tls.caKey }}
ssl.truststore.location: /etc/varve/tls/ca.pem
{{- end }}
{{- if and .Values.external.enabled .Values.external.existingSecret }}
listener.name.external.ssl.keystore.location: /etc/varve/external/tls.crt
listener.name.external.varve.ssl.key.location: /etc/varve/external/tls.key
{{- end }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: {{ concat (list "User:broker" "User:admin") .Values.sasl.superUsers | join ";" | quote }}
{{- end }}
{{- if .Values.schemaRegistry.enabled }}
varve.registry.listen: ":8081"
varve.registry.listener: {{ include "varve.protocol" . }}
{{- end }}
{{- if .Values.audit.enabled }}
varve.audit.log: stderr
{{- end }}
{{- with .Values.audit.topic }}
varve.audit.topic: {{ . | quote }}
{{- end }}
{{- if .Values.postgres.rdsIam }}
varve.metadata.password.rds: {{ .Values.postgres.rdsRegion | default "auto" | quote }}
{{- end }}
{{- if .Values.bucket.enabled }}
varve.bucket.url: {{ .Values.bucket.url | quote }}
{{- end }}
{{- end -}}

{{/*
The storage class of a release that was new on Amazon S3, or nothing. Its ConfigMap remembers that. Without access to
Kubernetes, as under helm template, every release looks new, and so none gets a class.
*/}}
{{- define "varve.tierClass" -}}
{{- $url := .Values.bucket.url | toString -}}
{{- if and .Values.bucket.enabled (hasPrefix "s3://" $url) (not (regexMatch "[?&](endpoint|profile)=" $url)) (not (include "varve.hasEnv" (list . "AWS_ENDPOINT_URL" "AWS_ENDPOINT_URL_S3"))) -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (include "varve.name" .) -}}
{{- get (.metadata.annotations | default dict) "varve/default-storage-class" -}}
{{- else -}}
{{- if and .Release.IsInstall (lookup "v1" "ConfigMap" .Release.Namespace "") }}INTELLIGENT_TIERING{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The settings that the value `settings` may change. */}}
{{- define "varve.defaultSettings" -}}
{{- $factor := empty .Values.stateless | ternary (int .Values.replicas | default 3 | min 3) 1 -}}
default.replication.factor: {{ $factor }}
min.insync.replicas: {{ eq (int $factor) 3 | ternary 2 1 }}
{{- with include "varve.tierClass" . }}
varve.tier.storage.class: {{ . }}
{{- end }}
{{- if and .Values.storage.ephemeral (include "varve.isLess" (list .Values.storage.size "10Gi")) }}
varve.tier.cache.bytes: "{{ include "varve.quantity" .Values.storage.size | mulf 0.1 | int64 }}"
{{- end }}
{{- if .Values.insecure }}
varve.console.open.enable: true
{{- $service := printf "%s.%s" (include "varve.name" .) .Release.Namespace }}
varve.console.hosts: {{ include "varve.name" . }},{{ $service }},{{ $service }}.svc,{{ include "varve.domain" . }}
{{- if .Values.schemaRegistry.enabled }}
varve.registry.hosts: {{ include "varve.name" . }}.{{ .Release.Namespace }},{{ include "varve.domain" . }}
{{- end }}
{{- end }}
{{- if gt (include "varve.listeners" . | fromYamlArray | len) 1 }}
varve.console.listener: {{ include "varve.protocol" . }}
{{- if ne .Values.interBrokerListener "dedicated" }}
{{- /* Among several listeners, that of the brokers is exempt from these limits. Here clients use it, too. */}}
{{- range $name, $limit := pick .Values.settings "max.connections" "max.connection.creation.rate" }}
listener.name.{{ include "varve.protocol" $ | lower }}.{{ $name }}: {{ toRawJson $limit }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The brokers' file of settings. toJson writes a large number in full, where Helm would write 1e+09. */}}
{{- define "varve.settings" -}}
{{- $all := include "varve.defaultSettings" . | fromYaml -}}
{{- $given := .Values.settings -}}
{{- if eq (get $given "log.retention.ms" | toString) "auto" -}}
{{- $given = omit $given "log.retention.ms" -}}
{{- if not (include "varve.isSet" (list . "log.retention.hours" "log.retention.minutes")) -}}
{{- $_ := set $all "log.retention.ms" -1 -}}
{{- end -}}
{{- end -}}
{{- range list $given (include "varve.ownSettings" . | fromYaml) -}}
{{- range $name, $value := . -}}
{{- $_ := set $all (lower $name) $value -}}
{{- end -}}
{{- end -}}
{{- range $name, $value := $all -}}
{{ $name }}: {{ toRawJson $value }}
{{ end -}}
{{- end -}}
