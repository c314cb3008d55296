{{/* The pods' ports. With fromBitnami, they stay as they were, so clients reach old and new pods alike. */}}
{{- define "quorate.clientPorts" -}}
{{- $keepsPlainPort := .Values.tls.keepPlainPort }}
{{- if not (kindIs "bool" $keepsPlainPort) }}
  {{- $keepsPlainPort = and .Values.fromBitnami (not (.Values.service).disableBaseClientPort) }}
{{- end }}
{{- if or (not .Values.tls.clientSecret) $keepsPlainPort }}
client: 2181
{{- end }}
{{- if .Values.tls.clientSecret }}
client-tls: {{ if .Values.fromBitnami }}{{ (.Values.containerPorts).tls | default 3181 }}{{ else }}2281{{ end }}
{{- end }}
{{- end }}

{{/* The Services' ports for those of quorate.clientPorts. */}}
{{- define "quorate.servicePorts" -}}
{{- $ports := include "quorate.clientPorts" . | fromYaml }}
{{- if and .Values.fromBitnami .Values.tls.clientSecret }}
  {{- $_ := set $ports "client-tls" (((.Values.service).ports).tls | default 3181) }}
{{- end }}
{{- toYaml $ports }}
{{- end }}

{{- define "quorate.clientAuth" -}}
{{- $default := "need" }}
{{- if .Values.fromBitnami }}{{ $default = (.Values.tls.client).auth | default "none" }}{{ end }}
{{- .Values.tls.clientAuth | default $default }}
{{- end }}

{{/* The Secrets that are mounted below /secrets. */}}
{{- define "quorate.secrets" -}}
{{- with .Values.tls.clientSecret }}
clients: {{ quote . }}
{{- end }}
{{- with .Values.tls.memberSecret }}
members: {{ quote . }}
{{- end }}
{{- with .Values.tokenSecret }}
http: {{ quote . }}
{{- end }}
{{- with .Values.jaasSecret }}
jaas: {{ quote . }}
{{- end }}
{{- end }}

{{- define "quorate.zooCfg" -}}
{{- $values := .Values }}
{{- $ports := include "quorate.clientPorts" . | fromYaml }}
{{- $hasToken := not (empty $values.tokenSecret) }}
{{- $keys := dict
  "engine" $values.engine
  "dataDir" "/data"
  "dataLogDir" (include "quorate.dataLogDir" .)
  "tickTime" 2000
  "initLimit" 10
  "syncLimit" 5
  "standaloneEnabled" false
  "quorumListenOnAllIPs" true
  "autopurge.purgeInterval" 24
  "4lw.commands.whitelist" ($values.fourlwCommandsWhitelist | default "ruok,srvr,mntr,conf")
  "admin.enableServer" true
  "admin.snapshot.enabled" $hasToken
  "admin.restore.enabled" $hasToken
  "metricsProvider.className" "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"
}}
{{- with $ports.client }}{{ $_ := set $keys "clientPort" . }}{{ end }}
{{- if $values.tls.clientSecret }}
  {{- $_ := set $keys "secureClientPort" (get $ports "client-tls") }}
  {{- $_ := set $keys "ssl.keyStore.location" "/secrets/clients/tls.crt,/secrets/clients/tls.key" }}
  {{- $_ := set $keys "ssl.trustStore.location" "/secrets/clients/ca.crt" }}
  {{- $_ := set $keys "ssl.clientAuth" (include "quorate.clientAuth" .) }}
  {{- $_ := set $keys "client.certReload" true }}
{{- end }}
{{- if $values.tls.memberSecret }}
  {{- $_ := set $keys "sslQuorum" true }}
  {{- $_ := set $keys "ssl.quorum.keyStore.location" "/secrets/members/tls.crt,/secrets/members/tls.key" }}
  {{- $_ := set $keys "ssl.quorum.trustStore.location" "/secrets/members/ca.crt" }}
  {{- $_ := set $keys "sslQuorumReloadCertFiles" true }}
{{- end }}
{{- if $hasToken }}{{ $_ := set $keys "quorate.http.tokenFile" "/secrets/http/token" }}{{ end }}
{{- if $values.jaasSecret }}
  {{- $_ := set $keys "java.security.auth.login.config" "/secrets/jaas/jaas.conf" }}
  {{- $_ := set $keys "authProvider.sasl" "org.apache.zookeeper.server.auth.SASLAuthenticationProvider" }}
{{- end }}
{{- $servers := int ($values.servers | default (include "quorate.replicas" .)) }}
{{- if lt $servers (int (include "quorate.replicas" .)) }}{{ fail "servers must be 0, or at least replicas" }}{{ end }}
{{- range $pod := until $servers }}
  {{- $host := include "quorate.podHost" (list $ $pod) }}
  {{- $role := lt $pod (int ($values.voters | default $servers)) | ternary "" ":observer" }}
  {{- $_ := set $keys (printf "server.%d" (add $pod (include "quorate.firstId" $))) (printf "%s:2888:3888%s" $host $role) }}
{{- end }}
{{- with $values.bootstrap }}{{ $_ := set $keys "quorate.bootstrap" . }}{{ end }}
{{- range $key, $value := include "quorate.bitnamiConfig" . | fromJson }}{{ $_ := set $keys $key $value }}{{ end }}
{{- range $key, $value := $values.config }}{{ $_ := set $keys $key $value }}{{ end }}
{{- range $key, $value := $keys }}
{{- /* Helm reads numbers as floats, and would print 1000000 as 1e+06. */}}
{{ $key }}={{ kindIs "string" $value | ternary (toString $value | replace "\\" "\\\\") (toJson $value) }}
{{- end }}
{{- end }}
