{{/*
The values of Bitnami's ZooKeeper chart, which parent charts pass, and the takeover of its releases.

A value either has an effect, or is refused because ignoring it would do harm, or is ignored with a
warning. files/refused-values.yaml and the schema have most of the refusals.
*/}}

{{/* The zoo.cfg keys that Bitnami's chart has as values. */}}
{{- define "quorate.bitnamiConfig" -}}
{{- $keys := pick .Values "tickTime" "initLimit" "syncLimit" "preAllocSize" "snapCount" "maxClientCnxns" "maxSessionTimeout" }}
{{- range $key, $value := pick (.Values.autopurge | default dict) "purgeInterval" "snapRetainCount" }}
  {{- $_ := set $keys (printf "autopurge.%s" $key) $value }}
{{- end }}
{{- range $key, $value := $keys }}
  {{- if has (toJson $value) (list "null" `""`) }}{{ $_ := unset $keys $key }}{{ end }}
{{- end }}
{{- if has (toString ((.Values.auth).quorum).enabled) (list "true" "yes") }}
  {{- range include "quorate.memberAuthKeys" . | fromJsonArray }}{{ $_ := set $keys . true }}{{ end }}
{{- end }}
{{- toJson $keys }}
{{- end }}

{{- define "quorate.memberAuthKeys" -}}
["quorum.auth.enableSasl", "quorum.auth.learnerRequireSasl", "quorum.auth.serverRequireSasl"]
{{- end }}

{{/* Not empty if the chart continues Bitnami's NetworkPolicy. Its older releases have none by default. */}}
{{- define "quorate.hasNetworkPolicy" -}}
{{- $enabled := (.Values.networkPolicy).enabled }}
{{- if not .Values.fromBitnami }}
{{- else if kindIs "bool" $enabled }}
  {{- if $enabled }}true{{ end }}
{{- else if include "quorate.installed" . | fromJson }}
  {{- $policy := lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace (include "quorate.name" .) }}
  {{- include "quorate.isOwnObject" (list . $policy) }}
{{- else -}}
  true
{{- end }}
{{- end }}

{{/* The values that are set but have no effect, separated by spaces. They include a parent's own. */}}
{{- define "quorate.ignoredValues" -}}
{{- $known := list
  "affinity" "auth" "autopurge" "backup" "bootstrap" "clusterDomain" "commonLabels" "config" "containerPorts"
  "containerSecurityContext" "dataLogDir" "disruptionBudget" "enabled" "engine" "extraEnv" "extraVolumeMounts"
  "extraVolumes" "fourlwCommandsWhitelist" "fromBitnami" "fullnameOverride" "global" "grafanaDashboard"
  "heapSize" "image" "imagePullSecrets" "initLimit" "jaasSecret" "jvmFlags" "maintenance" "maxClientCnxns"
  "maxSessionTimeout" "metrics" "minServerId" "nameOverride" "networkPolicy" "nodeSelector" "persistence"
  "podAnnotations" "podLabels" "podSecurityContext" "preAllocSize" "priorityClassName" "prometheusRule"
  "replicaCount" "replicas" "resources" "resourcesPreset" "securityContext" "servers" "service"
  "serviceAccount" "serviceMonitor" "snapCount" "startupSeconds" "storage" "syncLimit" "tickTime" "tls"
  "tokenSecret" "tolerations" "topologySpreadConstraints" "volumePermissions" "voters" "zookeeperSubchart"
}}
{{- $empty := list "null" `""` "[]" "{}" }}
{{- $ignored := list }}
{{- range $key, $value := .Values }}
  {{- if not (or (has $key $known) (has (toJson $value) $empty)) }}{{ $ignored = append $ignored $key }}{{ end }}
{{- end }}
{{- if (.Values.volumePermissions).enabled }}{{ $ignored = append $ignored "volumePermissions" }}{{ end }}
{{- if ne (.Values.resourcesPreset | default "none") "none" }}{{ $ignored = append $ignored "resourcesPreset" }}{{ end }}
{{- range $section, $read := dict
  "persistence" (list "enabled" "size" "storageClass" "accessModes" "annotations" "labels" "dataLogDir")
  "service" (list "type" "port" "ports" "disableBaseClientPort")
}}
  {{- range $key, $value := get $.Values $section | default dict }}
    {{- if not (or (has $key $read) (has (toJson $value) $empty)) }}
      {{- $ignored = append $ignored (printf "%s.%s" $section $key) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- join " " $ignored }}
{{- end }}

{{- define "quorate.validateBitnamiValues" -}}
{{- $values := .Values }}
{{- $ignored := include "quorate.ignoredValues" . }}
{{- /* Without a parent or an earlier chart, an unknown value is a mistake. */}}
{{- if and $ignored (not (or $values.fromBitnami (contains "/charts/" .Template.BasePath))) }}
  {{- fail (printf "these values would have no effect: %s" $ignored) }}
{{- end }}
{{- $refusals := list }}
{{- range $path, $rule := .Files.Get "files/refused-values.yaml" | fromYaml }}
  {{- $value := $values }}
  {{- range splitList "." $path }}
    {{- if kindIs "map" $value }}{{ $value = get $value . }}{{ else }}{{ $value = "" }}{{ end }}
  {{- end }}
  {{- if and $value (not (has $value ($rule.except | default list))) }}
    {{- $refusals = append $refusals (printf "%s is not supported: %s" $path $rule.advice) }}
  {{- end }}
{{- end }}
{{- if ne ($values.namespaceOverride | default .Release.Namespace) .Release.Namespace }}
  {{- $refusals = append $refusals "namespaceOverride is not supported: install the chart in that namespace" }}
{{- end }}
{{- /* Bitnami's policy is enabled by default, so its users need not have said so. */}}
{{- $policy := $values.networkPolicy | default dict }}
{{- $advice := "apply a NetworkPolicy of another name, and set networkPolicy.enabled=false" }}
{{- if and $policy.enabled (not $values.fromBitnami) }}
  {{- $refusals = append $refusals (printf "networkPolicy.enabled is not supported: %s" $advice) }}
{{- end }}
{{- if and (dig "enabled" true $policy) (not (dig "allowExternal" true $policy)) }}
  {{- $refusals = append $refusals (printf "networkPolicy.allowExternal is not supported: %s" $advice) }}
{{- end }}
{{- if and (include "quorate.hasNetworkPolicy" .) (not (dig "allowExternalEgress" true $policy)) }}
  {{- $refusals = append $refusals (printf "networkPolicy.allowExternalEgress is not supported: %s" $advice) }}
{{- end }}
{{- $refusals = concat $refusals (include "quorate.securityRefusals" . | fromYamlArray) }}
{{- /* The smaller presets fit into the default limit. */}}
{{- if and (hasSuffix "large" ($values.resourcesPreset | default "")) (not (($values.resources).limits).memory) }}
  {{- $refusals = append $refusals "resourcesPreset is not supported: set resources.limits.memory" }}
{{- end }}
{{- $hasBitnamiTag := and $values.fromBitnami (regexMatch "-debian-[0-9]+-r[0-9]+$" ($values.image.tag | default "")) }}
{{- if or $hasBitnamiTag (regexMatch "^(docker.io/)?(bitnami|bitnamilegacy|signoz)/zookeeper$" $values.image.repository) }}
  {{- $refusals = append $refusals "image names ZooKeeper: set image.registry, image.repository and image.tag for Quorate" }}
{{- end }}
{{- with $refusals }}{{ fail (join "\n" .) }}{{ end }}
{{- end }}

{{/* A list of Bitnami's values for authentication and TLS that lack their replacements. */}}
{{- define "quorate.securityRefusals" -}}
{{- $values := .Values }}
{{- if and (regexMatch `:(true|"true"|"yes")` (toJson $values.auth)) (not $values.jaasSecret) }}
- "auth needs jaasSecret: a Secret whose key jaas.conf has the same users and passwords"
{{- end }}
{{- range $section, $key := dict "client" "clientSecret" "quorum" "memberSecret" }}
  {{- $secret := get $values.tls $key }}
  {{- $isEnabled := (get $values.tls $section | default dict).enabled }}
  {{- $generated := printf "%s-%s-crt" (include "quorate.name" $) $section }}
  {{- if not $values.fromBitnami }}
    {{- if $isEnabled }}
- "tls.{{ $section }}.enabled is not supported: use tls.{{ $key }}"
    {{- end }}
  {{- else if and $isEnabled (not $secret) }}
- "tls.{{ $section }}.enabled needs tls.{{ $key }}: a Secret with tls.crt, tls.key and ca.crt, such as the generated {{ $generated }}"
  {{- else if and (eq $secret $generated) (not (lookup "v1" "Secret" $.Release.Namespace $secret)) }}
    {{- /* Argo CD renders the chart without the cluster, and would prune the Secret. */}}
- "tls.{{ $key }}: the chart cannot read {{ $secret }}, and so cannot keep it: use a copy with another name"
  {{- end }}
{{- end }}
{{- if and ($values.service).disableBaseClientPort (include "quorate.clientPorts" . | fromYaml).client }}
- "service.disableBaseClientPort needs tls.clientSecret, without tls.keepPlainPort"
{{- end }}
{{- end }}

{{/* Without fromBitnami the chart has other names, so Helm would delete the release's servers. */}}
{{- define "quorate.validateBitnamiIsKept" -}}
{{- $name := contains "zookeeper" .Release.Name | ternary .Release.Name (printf "%s-zookeeper" .Release.Name) }}
{{- $isTopChart := not (contains "/charts/" .Template.BasePath) }}
{{- if and .Release.IsUpgrade $isTopChart (not .Values.fromBitnami) (ne $name (include "quorate.name" .)) }}
  {{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $release := dig "metadata" "annotations" "meta.helm.sh/release-name" "" $set }}
  {{- $component := dig "spec" "selector" "matchLabels" "app.kubernetes.io/component" "" $set }}
  {{- if and (eq $release .Release.Name) (eq $component "zookeeper") }}
    {{- fail (printf "the upgrade would delete the StatefulSet %s: to keep it, set fromBitnami=true" $name) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Compares the chart with the StatefulSet of Bitnami's that it is about to update. */}}
{{- define "quorate.validateTakeover" -}}
{{- $installed := include "quorate.installed" . | fromJson }}
{{- $variables := dict }}
{{- range $installed.template.spec.containers }}
  {{- range .env }}{{ $_ := set $variables .name (.value | default "") }}{{ end }}
{{- end }}
{{- /* Bitnami's and Quorate's pods form one ensemble until the last one is replaced. */}}
{{- if ne .Values.engine "zab" }}{{ fail "fromBitnami needs engine=zab until all servers run Quorate" }}{{ end }}
{{- $servers := list }}
{{- range $pod := until (int (include "quorate.replicas" .)) }}
  {{- $id := add $pod (include "quorate.firstId" $) }}
  {{- $servers = append $servers (printf "%s:2888:3888::%d" (include "quorate.podHost" (list $ $pod)) $id) }}
{{- end }}
{{- if ne (get $variables "ZOO_SERVERS" | trim) (join " " $servers) }}
  {{- fail (printf "replicaCount, minServerId and clusterDomain must match the running servers: %s" $variables.ZOO_SERVERS) }}
{{- end }}
{{- include "quorate.validateProtection" (list . $variables) }}
{{- include "quorate.validateClientPorts" (list . $variables) }}
{{- include "quorate.validateSecretKeys" . }}
{{- if ne $installed.podManagementPolicy "Parallel" }}
  {{- fail (printf "podManagementPolicy cannot change: first run `kubectl delete statefulset %s --cascade=orphan`" (include "quorate.name" .)) }}
{{- end }}
{{- $have := include "quorate.describeClaims" $installed.volumeClaimTemplates }}
{{- $want := include "quorate.describeClaims" (include "quorate.claims" . | fromYamlArray) }}
{{- if ne $have $want }}
  {{- fail (printf "persistence and dataLogDir must match the installed volume claims:%s\nbut they give:%s" $have $want) }}
{{- end }}
{{- end }}

{{/* Takes a list of the context and the running servers' variables. Their protection must not lapse unasked. */}}
{{- define "quorate.validateProtection" -}}
{{- $top := first . }}
{{- $values := $top.Values }}
{{- $variables := last . }}
{{- range $variable, $replacement := dict
  "ZOO_ENABLE_AUTH" (list "jaasSecret" $values.jaasSecret)
  "ZOO_ENABLE_QUORUM_AUTH" (list "jaasSecret" $values.jaasSecret)
  "ZOO_TLS_CLIENT_ENABLE" (list "tls.clientSecret" $values.tls.clientSecret)
  "ZOO_TLS_QUORUM_ENABLE" (list "tls.memberSecret" $values.tls.memberSecret)
}}
  {{- if and (has (get $variables $variable) (list "yes" "true")) (not (last $replacement)) }}
    {{- fail (printf "the running servers have %s: set %s" $variable (first $replacement)) }}
  {{- end }}
{{- end }}
{{- if has (get $variables "ZOO_ENABLE_QUORUM_AUTH") (list "yes" "true") }}
  {{- $keys := concat (include "quorate.bitnamiConfig" $top | fromJson | keys) (keys $values.config) }}
  {{- range include "quorate.memberAuthKeys" $top | fromJsonArray }}
    {{- if not (has . $keys) }}
      {{- fail (printf "the running servers have ZOO_ENABLE_QUORUM_AUTH: set auth.quorum.enabled=true, or %s in config" .) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- with get $variables "ZOO_TLS_CLIENT_AUTH" }}
  {{- if and (ne . (include "quorate.clientAuth" $top)) (not $values.tls.clientAuth) }}
    {{- fail (printf "the running servers have ZOO_TLS_CLIENT_AUTH=%s: set tls.clientAuth" .) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Takes the same list. The Services change at once, so their ports must be those of the running pods. */}}
{{- define "quorate.validateClientPorts" -}}
{{- $top := first . }}
{{- $ports := include "quorate.clientPorts" $top | fromYaml }}
{{- with get (last .) "ZOO_TLS_PORT_NUMBER" }}
  {{- if ne . (get $ports "client-tls" | toString) }}
    {{- fail (printf "the running servers have the TLS port %s: set containerPorts.tls" .) }}
  {{- end }}
  {{- $running := list }}
  {{- range (first (include "quorate.installed" $top | fromJson).template.spec.containers).ports }}
    {{- $running = append $running .name }}
  {{- end }}
  {{- if and $ports.client (not (has "client" $running)) (not $top.Values.tls.keepPlainPort) }}
    {{- fail "the running servers offer no plaintext port: set tls.keepPlainPort" }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Bitnami's Secrets can have Java key stores or bare passwords, with which no new pod would start. */}}
{{- define "quorate.validateSecretKeys" -}}
{{- range $value, $use := dict
  "jaasSecret" (list .Values.jaasSecret "jaas.conf" "java.security.auth.login.config")
  "tls.clientSecret" (list .Values.tls.clientSecret "tls.key" "ssl.keyStore.location")
  "tls.memberSecret" (list .Values.tls.memberSecret "tls.key" "ssl.quorum.keyStore.location")
}}
  {{- $file := index $use 1 }}
  {{- if and (first $use) (not (hasKey $.Values.config (last $use))) }}
    {{- $secret := lookup "v1" "Secret" $.Release.Namespace (first $use) }}
    {{- if and $secret (not (hasKey ($secret.data | default dict) $file)) }}
      {{- $advice := printf "add it, or set %s in config" (last $use) }}
      {{- if eq $file "tls.key" }}
        {{- $advice = "add tls.key, tls.crt and ca.crt in PEM, or set the location and password of both the key store and the trust store in config" }}
      {{- end }}
      {{- fail (printf "%s: the Secret %s has no %s: %s" $value (first $use) $file $advice) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The parts of a list of claim templates that the values decide, in a form that can be compared. */}}
{{- define "quorate.describeClaims" -}}
{{- range . }}
{{ .metadata.name }}: {{ include "quorate.bytes" .spec.resources.requests.storage }} bytes
  {{- printf " %s" (pick .spec "accessModes" "storageClassName" "selector" | toJson) }}
  {{- with pick .metadata "annotations" "labels" }} {{ toJson . }}{{ end }}
{{- end }}
{{- end }}
