apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  zoo.cfg: |
    {{- include "quorate.zooCfg" . | trim | nindent 4 }}
