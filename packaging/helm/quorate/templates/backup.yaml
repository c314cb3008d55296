{{- $backup := .Values.backup | default dict }}
{{- if $backup.schedule }}
{{- $name := include "quorate.name" . }}
{{- $pod := printf "%s-%d" $name (int $backup.pod) }}
{{- $job := printf "%s-backup" ($name | trunc 45 | trimSuffix "-") }}
{{- if ge (int $backup.pod) (int (include "quorate.replicas" .)) }}{{ fail "backup.pod must be less than replicas" }}{{ end }}
{{- $labels := include "quorate.toolLabels" . | fromYaml }}
{{- $spec := include "quorate.podSpec" . | fromYaml }}
{{- /* With `--reuse-values`, the stored values of a release may lack `mountData`. */}}
{{- $mountsData := dig "mountData" true $backup }}
{{- if not $mountsData }}
{{- /*
The job reaches the server through `pods/exec`. If it mounted the server's volume, SELinux could
relabel the files for the job, and lock the server out.
*/}}
{{- if not $spec.imagePullSecrets }}
  {{- /* Kubernetes gives such a pod the pull secrets of its account, and the job's account has none. */}}
  {{- $account := lookup "v1" "ServiceAccount" .Release.Namespace ($spec.serviceAccountName | default "default") }}
  {{- $_ := set $spec "imagePullSecrets" ($account.imagePullSecrets | default list) }}
{{- end }}
{{- $_ := set $spec "serviceAccountName" $job }}
{{- $_ := set $spec "automountServiceAccountToken" true }}
{{- $_ := set $labels "quorate/backup" $name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $job }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $job }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [pods/exec]
    resourceNames: [{{ $pod }}]
    # A WebSocket opens with GET. Newer API servers also require `create`.
    verbs: [get, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $job }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $job }}}
subjects:
  - {kind: ServiceAccount, name: {{ $job }}, namespace: {{ quote .Release.Namespace }}}
---
# For namespaces that deny egress by default. The API server's address and port vary by cluster.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $job }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {quorate/backup: {{ quote $name }}}
  policyTypes: [Egress]
  egress: [{}]
---
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $job }}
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
          labels: {{- toYaml $labels | nindent 12 }}
        spec:
          {{- toYaml $spec | nindent 10 }}
          restartPolicy: Never
          # The backups' claim may be mountable only on the server's node, like the server's volume.
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector:
                    matchLabels: {statefulset.kubernetes.io/pod-name: {{ $pod }}}
          containers:
            - command: [quorate, backup, /backups, --local, /data{{ if not $mountsData }}, --pod, {{ $pod }}{{ end }}]
              args: [--keep, {{ $backup.keep | default 7 | int | quote }}]
              {{- include "quorate.container" . | nindent 14 }}
              resources: {{ $backup.resources | default dict | toJson }}
              volumeMounts:
                {{- if $mountsData }}
                - { {{- include "quorate.dataMount" . }}, readOnly: true}
                {{- end }}
                - {name: backups, mountPath: /backups}
          volumes:
            {{- if $mountsData }}
            - name: data
              persistentVolumeClaim: {claimName: data-{{ $pod }}}
            {{- end }}
            - name: backups
              persistentVolumeClaim:
                claimName: {{ required "backup.schedule needs backup.claimName" $backup.claimName | quote }}
{{- end }}
