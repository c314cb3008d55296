{{- $podPorts := include "quorate.clientPorts" . | fromYaml -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    {{- range $name, $port := include "quorate.servicePorts" . | fromYaml }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ get $podPorts $name }}}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.headlessName" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Servers must find each other before they can be ready.
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    {{- range $name, $port := include "quorate.servicePorts" . | fromYaml }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ get $podPorts $name }}}
    {{- end }}
    - {name: quorum, port: 2888}
    - {name: election, port: 3888}
    - {name: admin, port: 8080}
    - {name: metrics, port: 7000}
