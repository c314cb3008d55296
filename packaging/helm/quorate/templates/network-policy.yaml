{{- /*
Bitnami's chart has this policy by default. Without it, any pod could reach the quorum's ports, and
in a namespace that denies traffic by default, none could reach the servers.
*/}}
{{- if include "quorate.hasNetworkPolicy" . }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress: [{}]
  ingress:
    - ports:
        {{- range include "quorate.clientPorts" . | fromYaml }}
        - port: {{ . }}
        {{- end }}
        - port: 7000
    - ports: [{port: 2888}, {port: 3888}, {port: 8080}]
      from:
        - podSelector:
            matchLabels: {{- include "quorate.selector" . | nindent 14 }}
    {{- with (.Values.networkPolicy).extraIngress }}
    {{- tpl (kindIs "string" . | ternary . (toYaml .)) $ | nindent 4 }}
    {{- end }}
{{- end }}
