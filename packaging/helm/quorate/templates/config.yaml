apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.configName" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  zoo.cfg: |
    {{- include "quorate.zooCfg" . | trim | nindent 4 }}
    {{- /* This line is not part of the pods' checksum: a member that has data need not restart for it. */}}
    {{- if not (or .Values.bootstrap (hasKey .Values.config "quorate.bootstrap")) }}
    {{- /* Without volumes, the pods must be able to start again after all of them were gone. */}}
    {{- if and .Release.IsUpgrade (include "quorate.isPersistent" .) }}
    quorate.bootstrap=never
    {{- else }}
    quorate.bootstrap=all
    {{- end }}
    {{- end }}
