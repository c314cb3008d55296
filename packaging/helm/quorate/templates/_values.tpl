{{/* Settings that have several sources, and the checks that the schema cannot express. */}}

{{- define "quorate.replicas" -}}
{{- coalesce .Values.replicas .Values.replicaCount (.Values.fromBitnami | default false | ternary 1 3) | int }}
{{- end }}

{{/* The server ID of pod 0. */}}
{{- define "quorate.firstId" -}}
{{- if hasKey .Values "minServerId" }}{{ int .Values.minServerId }}{{ else }}1{{ end }}
{{- end }}

{{/* The global values that change the image, the user or the volumes. See quorate.warnings. */}}
{{- define "quorate.global" -}}
{{- and (include "quorate.isZooKeeperSubchart" .) .Values.global | default dict | toJson }}
{{- end }}

{{- define "quorate.image" -}}
{{- $image := .Values.image }}
{{- $path := $image.repository }}
{{- with (include "quorate.global" . | fromJson).imageRegistry | default $image.registry }}
  {{- $path = printf "%s/%s" . (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $path "") }}
{{- end }}
{{- $path }}:{{ $image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "quorate.pullSecrets" -}}
{{- $secrets := list }}
{{- $own := concat (.Values.imagePullSecrets | default list) (.Values.image.pullSecrets | default list) }}
{{- range concat $own ((.Values.global).imagePullSecrets | default list) }}
  {{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- uniq $secrets | toJson }}
{{- end }}

{{/* Empty if the data ends with the pods. */}}
{{- define "quorate.isPersistent" -}}
{{- if dig "enabled" true (.Values.persistence | default dict) }}true{{ end }}
{{- end }}

{{- define "quorate.volumeNames" -}}
["data"{{ if .Values.dataLogDir }}, "data-log"{{ end }}]
{{- end }}

{{- define "quorate.dataLogDir" -}}
{{- if .Values.dataLogDir }}/datalog{{ else if .Values.fromBitnami }}/data{{ else }}/data/log{{ end }}
{{- end }}

{{/* The StatefulSet's volumeClaimTemplates. */}}
{{- define "quorate.claims" -}}
{{- $global := include "quorate.global" . | fromJson }}
{{- $persistence := .Values.persistence | default dict }}
{{- $sizes := dict
  "data" (coalesce .Values.storage.size $persistence.size (.Values.fromBitnami | default false | ternary "8Gi" "10Gi"))
  "data-log" (($persistence.dataLogDir).size | default "8Gi")
}}
{{- $classes := list $persistence.storageClass $global.storageClass }}
{{- /* Bitnami's chart prefers the global value, and claims cannot change. */}}
{{- if .Values.fromBitnami }}{{ $classes = reverse $classes }}{{ end }}
{{- if include "quorate.isPersistent" . }}
{{- range include "quorate.volumeNames" . | fromJsonArray }}
- metadata:
    name: {{ . }}
    {{- with $persistence.annotations }}
    annotations: {{ toJson . }}
    {{- end }}
    {{- with $persistence.labels }}
    labels: {{ toJson . }}
    {{- end }}
  spec:
    accessModes: {{ $persistence.accessModes | default (list "ReadWriteOnce") | toJson }}
    {{- with coalesce $.Values.storage.className (first $classes) (last $classes) $global.defaultStorageClass }}
    storageClassName: {{ eq . "-" | ternary "" . | quote }}
    {{- end }}
    resources:
      requests:
        storage: {{ get $sizes . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The number in a Kubernetes quantity, such as 250m, 1.5Gi or 3e9. */}}
{{- define "quorate.quantity" -}}
{{- $units := dict
  "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50
}}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) }}
{{- mulf (toString . | trimSuffix $unit) (get $units $unit) }}
{{- end }}

{{- define "quorate.bytes" -}}
{{- include "quorate.quantity" . | float64 | int64 }}
{{- end }}

{{/* The value `resources`. Helm adds the requests of values.yaml, which must yield to a lower limit. */}}
{{- define "quorate.resources" -}}
{{- $resources := .Values.resources | default dict | deepCopy }}
{{- range $name, $default := dict "cpu" "500m" "memory" "512Mi" }}
  {{- $request := get ($resources.requests | default dict) $name | default 0 }}
  {{- $limit := get ($resources.limits | default dict) $name }}
  {{- if and $limit (gt (include "quorate.quantity" $request | float64) (include "quorate.quantity" $limit | float64)) }}
    {{- if ne (toString $request) $default }}
      {{- fail (printf "resources.requests.%s exceeds resources.limits.%s" $name $name) }}
    {{- end }}
    {{- $_ := set $resources.requests $name $limit }}
  {{- end }}
{{- end }}
{{- toJson $resources }}
{{- end }}

{{/*
A server's resources, with a default memory limit. Installed servers keep their limit, or their
lack of one, because their data may not fit into the default.
*/}}
{{- define "quorate.serverResources" -}}
{{- $resources := include "quorate.resources" . | fromJson }}
{{- $limit := "2Gi" }}
{{- with include "quorate.installed" . | fromJson }}
  {{- $limit = first .template.spec.containers | dig "resources" "limits" "memory" "" }}
{{- end }}
{{- $isSized := or ($resources.limits).memory (pick .Values.config "quorate.memoryBudget" "quorate.maxTreeBytes") }}
{{- if and $limit (not $isSized) }}
  {{- $request := ($resources.requests).memory | default 0 }}
  {{- range list $request (printf "%dMi" (int .Values.heapSize)) }}
    {{- if gt (include "quorate.bytes" . | int64) (include "quorate.bytes" $limit | int64) }}{{ $limit = . }}{{ end }}
  {{- end }}
  {{- $_ := set $resources "limits" (set ($resources.limits | default dict) "memory" $limit) }}
  {{- /* Kubernetes would otherwise request the whole limit. */}}
  {{- $_ := set $resources "requests" (set ($resources.requests | default dict) "memory" $request) }}
{{- end }}
{{- toJson $resources }}
{{- end }}

{{/* One per line. */}}
{{- define "quorate.warnings" -}}
{{- $limits := (include "quorate.serverResources" . | fromJson).limits }}
{{- if not (or ($limits).memory (hasKey .Values.config "quorate.memoryBudget")) }}
WARNING: the servers may use all memory of their nodes. Set resources.limits.memory.
{{- end }}
{{- if not (include "quorate.isPersistent" .) }}
WARNING: persistence.enabled is false, so the data is lost when the pods are deleted.
{{- end }}
{{- with include "quorate.ignoredValues" . }}
WARNING: these values have no effect on the servers: {{ . }}
{{- end }}
{{- if not (include "quorate.isZooKeeperSubchart" .) }}
{{- range list "imageRegistry" "storageClass" "defaultStorageClass" "compatibility" }}
{{- if get ($.Values.global | default dict) . }}
WARNING: global.{{ . }} has no effect on a release that was installed without zookeeperSubchart.
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "quorate.validate" -}}
{{- $values := .Values }}
{{- $name := include "quorate.name" . }}
{{- if and (hasKey $values "enabled") (not $values.enabled) }}
  {{- fail (printf "enabled=false needs `condition: %s.enabled` in a parent's Chart.yaml" .Chart.Name) }}
{{- end }}
{{- range $names, $pair := dict
  "replicas and replicaCount" (list $values.replicas $values.replicaCount)
  "storage.size and persistence.size" (list $values.storage.size ($values.persistence).size)
  "storage.className and persistence.storageClass" (list $values.storage.className ($values.persistence).storageClass)
  "config's 4lw.commands.whitelist and fourlwCommandsWhitelist"
    (list (get $values.config "4lw.commands.whitelist") $values.fourlwCommandsWhitelist)
}}
  {{- if compact $pair | toStrings | uniq | rest }}{{ fail (printf "%s differ: set only one" $names) }}{{ end }}
{{- end }}
{{- include "quorate.validateBitnamiValues" . }}
{{- if and (not (include "quorate.isPersistent" .)) (or $values.maintenance ($values.backup).schedule) }}
  {{- fail "maintenance and backup.schedule need persistence.enabled" }}
{{- end }}
{{- /* Without its transaction log, a server would start from an old snapshot. */}}
{{- if and $values.fromBitnami (not $values.dataLogDir) }}
  {{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-log-%s-0" $name) }}
    {{- fail (printf "the claim data-log-%s-0 has a transaction log: set dataLogDir, as for Bitnami's chart" $name) }}
  {{- end }}
{{- end }}
{{- range $label, $_ := include "quorate.standardLabels" . | fromYaml }}
  {{- range list "commonLabels" "podLabels" }}
    {{- if hasKey (get $values . | default dict) $label }}{{ fail (printf "%s cannot replace %s" . $label) }}{{ end }}
  {{- end }}
{{- end }}
{{- if and ($values.serviceAccount).annotations (not (include "quorate.createsServiceAccount" .)) }}
  {{- fail "serviceAccount.annotations needs serviceAccount.create" }}
{{- end }}
{{- if and $values.fromBitnami ($values.serviceAccount).name (not (include "quorate.createsServiceAccount" .)) }}
  {{- $account := lookup "v1" "ServiceAccount" .Release.Namespace $values.serviceAccount.name }}
  {{- $isKept := eq (dig "metadata" "annotations" "helm.sh/resource-policy" "" $account) "keep" }}
  {{- if and (include "quorate.isOwnObject" (list . $account)) (not $isKept) }}
    {{- fail "the upgrade would delete the service account: set serviceAccount.create=true" }}
  {{- end }}
{{- end }}
{{- if and (include "quorate.isZooKeeperSubchart" .) (ne $name (include "quorate.untruncatedName" .)) }}
  {{- fail (printf "the parent chart would not find the truncated name %s: set fullnameOverride" $name) }}
{{- end }}
{{- include "quorate.validateBitnamiIsKept" . }}
{{- /* Kubernetes would refuse the StatefulSet, but only after Helm has changed the Services and zoo.cfg. */}}
{{- with include "quorate.installed" . | fromJson }}
  {{- $hasBitnamiSelector := eq (get .selector.matchLabels "app.kubernetes.io/component") "zookeeper" }}
  {{- if and $hasBitnamiSelector (not $values.fromBitnami) }}
    {{- fail (printf "the StatefulSet %s is from Bitnami's chart: to keep its data, set fromBitnami=true" $name) }}
  {{- else if and $values.fromBitnami (not $hasBitnamiSelector) }}
    {{- fail (printf "the StatefulSet %s is not from Bitnami's chart. If its volumes are, first delete the StatefulSet" $name) }}
  {{- else if ne (toJson .selector.matchLabels) (include "quorate.selector" $ | fromYaml | toJson) }}
    {{- fail (printf "the StatefulSet %s is from another chart, or has another nameOverride" $name) }}
  {{- else if ne .serviceName (include "quorate.headlessName" $) }}
    {{- fail "zookeeperSubchart cannot change after the installation" }}
  {{- else if and $hasBitnamiSelector (ne (first .template.spec.containers).name "quorate") }}
    {{- include "quorate.validateTakeover" $ }}
  {{- else if ne (len (.volumeClaimTemplates | default list)) (len (include "quorate.claims" $ | fromYamlArray)) }}
    {{- fail "persistence.enabled and dataLogDir cannot change after the installation" }}
  {{- end }}
{{- end }}
{{- end }}
