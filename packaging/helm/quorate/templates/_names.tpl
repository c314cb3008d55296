{{/* Names and labels. In a dependency with an alias, .Chart.Name is that alias. */}}

{{- define "quorate.appName" -}}
{{- $name := .Chart.Name }}
{{- if and .Values.fromBitnami (eq $name "quorate") }}{{ $name = "zookeeper" }}{{ end }}
{{- .Values.nameOverride | default $name }}
{{- end }}

{{- define "quorate.untruncatedName" -}}
{{- $app := include "quorate.appName" . }}
{{- $name := contains $app .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $app) }}
{{- .Values.fullnameOverride | default $name }}
{{- end }}

{{/* Short enough for the label that Kubernetes derives from a StatefulSet's name and revision. */}}
{{- define "quorate.name" -}}
{{- include "quorate.untruncatedName" . | trunc 52 | trimSuffix "-" }}
{{- end }}

{{/* The spec of the StatefulSet in the cluster. Empty if there is none, and for `helm template`. */}}
{{- define "quorate.installed" -}}
{{- (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .)).spec | default dict | toJson }}
{{- end }}

{{/*
Not empty if the chart takes the place of a ZooKeeper subchart. This decides immutable fields, so
an installed release keeps its choice. No release of chart 1.0 has `enabled` or `replicaCount`.
*/}}
{{- define "quorate.isZooKeeperSubchart" -}}
{{- $is := and (contains "/charts/" .Template.BasePath) (or .Values.enabled .Values.replicaCount) }}
{{- with include "quorate.installed" . | fromJson }}{{ $is = hasSuffix "-headless" .serviceName }}{{ end }}
{{- if .Values.fromBitnami }}{{ $is = true }}{{ end }}
{{- if hasKey .Values "zookeeperSubchart" }}{{ $is = .Values.zookeeperSubchart }}{{ end }}
{{- if $is }}true{{ end }}
{{- end }}

{{/* Pods have DNS names only below the StatefulSet's own Service, so a second one would not help. */}}
{{- define "quorate.headlessName" -}}
{{ include "quorate.name" . }}-{{ if include "quorate.isZooKeeperSubchart" . }}headless{{ else }}peers{{ end }}
{{- end }}

{{/* Takes a list of the context and a pod's ordinal. */}}
{{- define "quorate.podHost" -}}
{{- $top := first . }}
{{- $domain := printf "%s.%s.svc.%s" (include "quorate.headlessName" $top) $top.Release.Namespace $top.Values.clusterDomain }}
{{- include "quorate.name" $top }}-{{ last . }}.{{ $domain }}
{{- end }}

{{/* The Prometheus job. A parent chart can have several ensembles in its release. */}}
{{- define "quorate.job" -}}
quorate/{{ .Release.Namespace }}/{{ .Release.Name }}
{{- if include "quorate.isZooKeeperSubchart" . }}/{{ .Chart.Name }}{{ end }}
{{- end }}

{{/* With `configuration`, Bitnami's pods mount a ConfigMap that has the StatefulSet's name. */}}
{{- define "quorate.configName" -}}
{{ include "quorate.name" . }}{{ if .Values.fromBitnami }}-quorate{{ end }}
{{- end }}

{{/* Takes a list of the context and an object. Not empty if this chart or its predecessor installed it. */}}
{{- define "quorate.isOwnObject" -}}
{{- $top := first . }}
{{- $release := dig "metadata" "annotations" "meta.helm.sh/release-name" "" (last .) }}
{{- $app := dig "metadata" "labels" "app.kubernetes.io/name" "" (last .) }}
{{- if and (eq $release $top.Release.Name) (eq $app (include "quorate.appName" $top)) }}true{{ end }}
{{- end }}

{{/* Not empty if the chart creates the account, which Bitnami's does by default. */}}
{{- define "quorate.createsServiceAccount" -}}
{{- $create := (.Values.serviceAccount).create }}
{{- if kindIs "bool" $create | ternary $create .Values.fromBitnami }}true{{ end }}
{{- end }}

{{/*
Empty for the namespace's default account. Kubernetes keeps a StatefulSet's account if an update
only omits it, so `default` must be named when Helm deletes the previous one.
*/}}
{{- define "quorate.serviceAccountName" -}}
{{- $previous := include "quorate.installed" . | fromJson | dig "template" "spec" "serviceAccountName" "default" }}
{{- if (.Values.serviceAccount).name }}
  {{- .Values.serviceAccount.name }}
{{- else if include "quorate.createsServiceAccount" . }}
  {{- include "quorate.name" . }}
{{- else if .Values.fromBitnami -}}
  default
{{- else if ne $previous "default" }}
  {{- $account := lookup "v1" "ServiceAccount" .Release.Namespace $previous }}
  {{- if or (not $account) (include "quorate.isOwnObject" (list . $account)) }}default{{ end }}
{{- end }}
{{- end }}

{{- define "quorate.selector" -}}
app.kubernetes.io/name: {{ include "quorate.appName" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- if .Values.fromBitnami }}
app.kubernetes.io/component: zookeeper
{{- end }}
{{- end }}

{{- define "quorate.standardLabels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.standardLabels" . }}
{{- with .Values.commonLabels }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}

{{/* Without the chart's version, which is no reason to restart a server. */}}
{{- define "quorate.serverLabels" -}}
{{- $labels := omit (include "quorate.labels" . | fromYaml) "helm.sh/chart" }}
{{- mergeOverwrite $labels (.Values.podLabels | default dict) | toYaml }}
{{- end }}

{{/* The labels of a pod that is not a server, which Services and the budget must not select. */}}
{{- define "quorate.toolLabels" -}}
{{- $name := printf "%s-tools" (include "quorate.appName" .) }}
{{- set (include "quorate.labels" . | fromYaml) "app.kubernetes.io/name" $name | toYaml }}
{{- end }}
