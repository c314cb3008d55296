{{/*
The parts that servers, maintenance pods and backup jobs share.

`helm upgrade --reuse-values` ignores values.yaml, so the defaults of values that earlier charts
lacked are in the templates.
*/}}

{{- define "quorate.podSpec" -}}
{{- $account := .Values.serviceAccount | default dict -}}
automountServiceAccountToken: {{ or $account.automount $account.automountServiceAccountToken false }}
{{- with include "quorate.serviceAccountName" . }}
serviceAccountName: {{ quote . }}
{{- end }}
imagePullSecrets: {{ include "quorate.pullSecrets" . }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
securityContext:
  {{- $context := .Values.podSecurityContext | default dict }}
  {{- /* With Bitnami's key `enabled`, the value changes the defaults instead of replacing them. */}}
  {{- if or (not $context) (hasKey $context "enabled") .Values.fromBitnami }}
    {{- $defaults := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" }}
    {{- $_ := set $defaults "seccompProfile" (dict "type" "RuntimeDefault") }}
    {{- $adapt := include "quorate.global" . | fromJson | dig "compatibility" "openshift" "adaptSecurityContext" "" }}
    {{- if and .Values.fromBitnami (not $adapt) }}{{ $adapt = "auto" }}{{ end }}
    {{- $isOpenShift := .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
    {{- if not (or (eq $adapt "force") (and (eq $adapt "auto") $isOpenShift)) }}
      {{- /* Bitnami's user stays the owner of the files, which a rollback needs. */}}
      {{- $id := .Values.fromBitnami | default false | ternary 1001 1000 }}
      {{- $defaults = merge $defaults (dict "runAsUser" $id "runAsGroup" $id "fsGroup" $id) }}
    {{- end }}
    {{- if not (dig "enabled" true $context) }}
      {{- fail "podSecurityContext.enabled=false is not supported; on OpenShift, set only podSecurityContext.runAsNonRoot" }}
    {{- end }}
    {{- $context = mergeOverwrite $defaults (omit $context "enabled") }}
  {{- end }}
  {{- toYaml $context | nindent 2 }}
{{- end }}

{{- define "quorate.container" -}}
name: quorate
image: {{ include "quorate.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  {{- if .Values.securityContext }}
  {{- toYaml .Values.securityContext | nindent 2 }}
  {{- else }}
  {{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
  {{- $bitnami := .Values.containerSecurityContext | default dict }}
  {{- if dig "enabled" true $bitnami }}
    {{- range $key, $value := omit $bitnami "enabled" }}{{ $_ := set $context $key $value }}{{ end }}
  {{- end }}
  {{- toYaml $context | nindent 2 }}
  {{- end }}
{{- end }}

{{/* The entrypoint's options. */}}
{{- define "quorate.idOptions" -}}
--id-from-hostname{{ if ne (include "quorate.firstId" .) "1" }}, --first-id={{ include "quorate.firstId" . }}{{ end }}
{{- end }}

{{/* The fields of a mount that put the data at /data. On Bitnami's volumes, it is one level down. */}}
{{- define "quorate.dataMount" -}}
name: data, mountPath: /data{{ if .Values.fromBitnami }}, subPath: data{{ end }}
{{- end }}

{{/* The container of a server or a maintenance pod. It ends with the list of mounts. */}}
{{- define "quorate.memberContainer" -}}
{{ include "quorate.container" . }}
env:
  - {name: ZOO_CONF_DIR, value: /conf}
  - {name: ZOO_DATA_DIR, value: /data}
  {{- with .Values.jvmFlags }}
  - {name: SERVER_JVMFLAGS, value: {{ quote . }}}
  {{- end }}
  {{- with .Values.extraEnv }}{{ toYaml . | nindent 2 }}{{ end }}
volumeMounts:
  - { {{- include "quorate.dataMount" . }}}
  {{- if .Values.dataLogDir }}
  - {name: data-log, mountPath: /datalog}
  {{- end }}
  - {name: config, mountPath: /conf, readOnly: true}
  # `quorate backup -` and `quorate restore -` write their file here first.
  - {name: scratch, mountPath: /tmp}
  {{- range $use, $_ := include "quorate.secrets" . | fromYaml }}
  - {name: {{ $use }}, mountPath: /secrets/{{ $use }}, readOnly: true}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}

{{/* The volumes of a server or a maintenance pod, except for its data. */}}
{{- define "quorate.memberVolumes" -}}
- name: config
  configMap: {name: {{ include "quorate.configName" . }}}
- name: scratch
  emptyDir: {}
{{- range $use, $secret := include "quorate.secrets" . | fromYaml }}
- name: {{ $use }}
  secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
{{- end }}
{{- with .Values.extraVolumes }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}
