{{- $name := include "quorate.name" . }}
{{- $backup := .Values.backup | default dict }}
{{- range $pod := .Values.maintenance }}
{{- $hasBackups := and $backup.claimName (eq (int $pod) (int $backup.pod)) }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-tools-{{ $pod }}
  labels: {{- include "quorate.toolLabels" $ | nindent 4 }}
spec:
  {{- include "quorate.podSpec" $ | nindent 2 }}
  # `sleep` ignores SIGTERM as the first process of a container.
  terminationGracePeriodSeconds: 1
  containers:
    - args: [{{ include "quorate.idOptions" $ }}, sleep, infinity]
      resources: {{ include "quorate.resources" $ }}
      {{- include "quorate.memberContainer" $ | nindent 6 }}
        {{- if $hasBackups }}
        - {name: backups, mountPath: /backups, readOnly: true}
        {{- end }}
  volumes:
    {{- include "quorate.memberVolumes" $ | nindent 4 }}
    {{- range include "quorate.volumeNames" $ | fromJsonArray }}
    - name: {{ . }}
      persistentVolumeClaim: {claimName: {{ . }}-{{ $name }}-{{ $pod }}}
    {{- end }}
    {{- if $hasBackups }}
    - name: backups
      persistentVolumeClaim: {claimName: {{ quote $backup.claimName }}}
    {{- end }}
{{- end }}
