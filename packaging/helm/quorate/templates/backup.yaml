{{- $backup := .Values.backup | default dict }}
{{- if $backup.schedule }}
{{- $name := include "quorate.name" . }}
{{- $pod := printf "%s-%d" $name (int $backup.pod) }}
{{- if ge (int $backup.pod) (int (include "quorate.replicas" .)) }}{{ fail "backup.pod must be less than replicas" }}{{ end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name | trunc 45 | trimSuffix "-" }}-backup
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  schedule: {{ quote $backup.schedule }}
  suspend: {{ not (empty .Values.maintenance) }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # A job that cannot be scheduled must fail, or it would block all later jobs.
      activeDeadlineSeconds: 3600
      template:
        metadata:
          labels: {{- include "quorate.toolLabels" . | nindent 12 }}
        spec:
          {{- include "quorate.podSpec" . | nindent 10 }}
          restartPolicy: Never
          # The socket in the server's volume needs no credentials. Only pods on the server's node
          # can use it.
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector:
                    matchLabels: {statefulset.kubernetes.io/pod-name: {{ $pod }}}
          containers:
            - command: [quorate, backup, /backups, --local, /data]
              args: [--keep, {{ $backup.keep | default 7 | int | quote }}]
              {{- include "quorate.container" . | nindent 14 }}
              resources: {{ $backup.resources | default dict | toJson }}
              volumeMounts:
                - { {{- include "quorate.dataMount" . }}, readOnly: true}
                - {name: backups, mountPath: /backups}
          volumes:
            - name: data
              persistentVolumeClaim: {claimName: data-{{ $pod }}}
            - name: backups
              persistentVolumeClaim:
                claimName: {{ required "backup.schedule needs backup.claimName" $backup.claimName | quote }}
{{- end }}
