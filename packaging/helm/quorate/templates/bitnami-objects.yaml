{{- /*
Helm deletes the objects that a new chart no longer renders. Bitnami's pods need these until the
last one is replaced, and the Secrets hold generated keys and passwords. So the chart renders each
with its current contents, until the operator deletes it.
*/}}
{{- if .Values.fromBitnami }}
{{- $name := include "quorate.name" . }}
{{- range $kind, $suffixes := dict
  "ConfigMap" (list "" "-scripts")
  "Secret" (list "-client-auth" "-client-crt" "-client-tls-pass" "-quorum-auth" "-quorum-crt" "-quorum-tls-pass")
}}
{{- range $suffixes }}
{{- $object := lookup "v1" $kind $.Release.Namespace (print $name .) }}
{{- if include "quorate.isOwnObject" (list $ $object) }}
---
apiVersion: v1
kind: {{ $kind }}
metadata:
  name: {{ $object.metadata.name }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
{{ pick $object "type" "data" | toYaml }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
