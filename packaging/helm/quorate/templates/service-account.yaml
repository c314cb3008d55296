{{- if include "quorate.createsServiceAccount" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "quorate.serviceAccountName" . | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations: {{ (.Values.serviceAccount).annotations | default dict | toJson }}
{{- end }}
