{{- include "quorate.validate" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  {{- with include "quorate.warnings" . }}
  annotations:
    # Helm does not print the notes of a subchart.
    quorate/warnings: {{ trim . | quote }}
  {{- end }}
spec:
  serviceName: {{ include "quorate.headlessName" . }}
  replicas: {{ if .Values.maintenance }}0{{ else }}{{ include "quorate.replicas" . }}{{ end }}
  # All pods start in parallel, since none is ready without a quorum. Updates are still rolling.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.serverLabels" . | nindent 8 }}
      annotations:
        # A changed zoo.cfg causes a rolling restart.
        checksum/config: {{ include "quorate.zooCfg" . | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "quorate.podSpec" . | nindent 6 }}
      # Shutdown waits for the preStop hook, and for a snapshot in progress.
      terminationGracePeriodSeconds: 180
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- $own := dict "matchLabels" (include "quorate.selector" $ | fromYaml) }}
        {{- range . }}
        - {{ set (deepCopy .) "labelSelector" (.labelSelector | default $own) | toJson }}
        {{- end }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "quorate.selector" . | nindent 20 }}
        {{- end }}
      containers:
        - args: [{{ include "quorate.idOptions" . }}]
          resources: {{ include "quorate.serverResources" . }}
          {{- include "quorate.memberContainer" . | nindent 10 }}
          ports:
            {{- range $name, $port := include "quorate.clientPorts" . | fromYaml }}
            - {name: {{ $name }}, containerPort: {{ $port }}}
            {{- end }}
            - {name: quorum, containerPort: 2888}
            - {name: election, containerPort: 3888}
            - {name: admin, containerPort: 8080}
            - {name: metrics, containerPort: 7000}
          {{- /* With fewer servers, none can stop without an outage. */}}
          {{- if ge (int (.Values.servers | default (include "quorate.replicas" .))) 3 }}
          lifecycle:
            # A rolling restart does not notice if a pod that it has not reached yet is down.
            preStop:
              exec: {command: [quorate, ensemble, can-stop, --wait, --timeout, "60"]}
          {{- end }}
          startupProbe:
            httpGet: {path: /startupz, port: admin}
            periodSeconds: 5
            failureThreshold: {{ div (int .Values.startupSeconds) 5 }}
          readinessProbe:
            # A rolling restart goes on as soon as this passes, so the member's vote must count.
            httpGet: {path: "/readyz?rejoined", port: admin}
            periodSeconds: 5
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            periodSeconds: 10
            failureThreshold: 6
      volumes: {{- include "quorate.memberVolumes" . | nindent 8 }}
  {{- if include "quorate.isPersistent" . }}
  volumeClaimTemplates: {{- include "quorate.claims" . | trim | nindent 4 }}
  {{- else }}
        {{- range include "quorate.volumeNames" . | fromJsonArray }}
        - name: {{ . }}
          emptyDir: {}
        {{- end }}
  {{- end }}
