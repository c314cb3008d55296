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
{{- toJson $keys }}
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
  "service" (list "type" "port" "ports")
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
{{- if and (dig "enabled" true $policy) (not (dig "allowExternal" true $policy)) }}
  {{- $refusals = append $refusals "networkPolicy.allowExternal is not supported: apply a NetworkPolicy separately" }}
{{- end }}
{{- /* The smaller presets fit into the default limit. */}}
{{- if and (hasSuffix "large" ($values.resourcesPreset | default "")) (not (($values.resources).limits).memory) }}
  {{- $refusals = append $refusals "resourcesPreset is not supported: set resources.limits.memory" }}
{{- end }}
{{- if regexMatch "^(docker.io/)?(bitnami|bitnamilegacy|signoz)/zookeeper$" $values.image.repository }}
  {{- $refusals = append $refusals "image names ZooKeeper: set image.registry, image.repository and image.tag for Quorate" }}
{{- end }}
{{- with $refusals }}{{ fail (join "\n" .) }}{{ end }}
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
{{- range $variable, $replacement := dict
  "ZOO_ENABLE_AUTH" (list "jaasSecret" .Values.jaasSecret)
  "ZOO_ENABLE_QUORUM_AUTH" (list "jaasSecret" .Values.jaasSecret)
  "ZOO_TLS_CLIENT_ENABLE" (list "tls.clientSecret" .Values.tls.clientSecret)
  "ZOO_TLS_QUORUM_ENABLE" (list "tls.memberSecret" .Values.tls.memberSecret)
}}
  {{- if and (has (get $variables $variable) (list "yes" "true")) (not (last $replacement)) }}
    {{- fail (printf "the running servers have %s: set %s" $variable (first $replacement)) }}
  {{- end }}
{{- end }}
{{- /* Bitnami's chart creates the account by default. Helm would delete it, and no pod could start. */}}
{{- if and (.Values.serviceAccount).name (not .Values.serviceAccount.create) }}
  {{- $account := lookup "v1" "ServiceAccount" .Release.Namespace .Values.serviceAccount.name }}
  {{- if eq (dig "metadata" "labels" "app.kubernetes.io/component" "" $account) "zookeeper" }}
    {{- fail "the upgrade would delete the service account: set serviceAccount.create=true" }}
  {{- end }}
{{- end }}
{{- if ne $installed.podManagementPolicy "Parallel" }}
  {{- fail (printf "podManagementPolicy cannot change: first run `kubectl delete statefulset %s --cascade=orphan`" (include "quorate.name" .)) }}
{{- end }}
{{- $have := include "quorate.describeClaims" $installed.volumeClaimTemplates }}
{{- $want := include "quorate.describeClaims" (include "quorate.claims" . | fromYamlArray) }}
{{- if ne $have $want }}
  {{- fail (printf "persistence and dataLogDir must match the installed volume claims:%s\nbut they give:%s" $have $want) }}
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
