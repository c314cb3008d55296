{{/*
The parts that servers, maintenance pods and backup jobs share.

`helm upgrade --reuse-values` ignores values.yaml, so the defaults of values that earlier charts
lacked are in the templates.
*/}}

{{- define "quorate.podSpec" -}}
automountServiceAccountToken: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
securityContext:
  {{- if .Values.podSecurityContext }}
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
  {{- else }}
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
  {{- end }}
{{- end }}

{{- define "quorate.container" -}}
name: quorate
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  {{- if .Values.securityContext }}
  {{- toYaml .Values.securityContext | nindent 2 }}
  {{- else }}
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
  {{- end }}
{{- end }}

{{/* The container of a server or a maintenance pod. It ends with the list of mounts. */}}
{{- define "quorate.memberContainer" -}}
{{ include "quorate.container" . }}
resources: {{ toJson .Values.resources }}
env:
  - {name: ZOO_CONF_DIR, value: /conf}
  - {name: ZOO_DATA_DIR, value: /data}
  {{- with .Values.extraEnv }}{{ toYaml . | nindent 2 }}{{ end }}
volumeMounts:
  - {name: data, mountPath: /data}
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
  configMap: {name: {{ include "quorate.name" . }}}
- name: scratch
  emptyDir: {}
{{- range $use, $secret := include "quorate.secrets" . | fromYaml }}
- name: {{ $use }}
  secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
{{- end }}
{{- with .Values.extraVolumes }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}

{{/* The labels of a pod that is not a server, which Services and the budget must not select. */}}
{{- define "quorate.toolLabels" -}}
{{- set (include "quorate.labels" . | fromYaml) "app.kubernetes.io/name" (printf "%s-tools" .Chart.Name) | toYaml }}
{{- end }}
