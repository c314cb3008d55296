# docs/operating/containers.md explains how to build the image, and how to scale.
image:
  repository: quorate
  # Empty for the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of pods.
replicas: 3
# The number of server lines in zoo.cfg; 0 means one per pod.
servers: 0
# zab, raft, paxos or totem. Existing data needs `quorate migrate` before this can change.
engine: zab
# Additional zoo.cfg keys. They override the chart's.
config: {}

# Names of Secrets with tls.crt, tls.key and ca.crt, as cert-manager writes them.
tls:
  # Clients then connect to port 2281.
  clientSecret: ""
  # need, want or none
  clientAuth: need
  # Whether the plaintext port 2181 also stays open.
  keepPlainPort: false
  # Any certificate from this CA can join the ensemble, so do not use the clients' CA.
  memberSecret: ""

# The name of a Secret whose key `token` is required on the admin and metrics ports. Without it, the
# admin commands `snapshot` and `restore` are disabled.
tokenSecret: ""

storage:
  size: 10Gi
  # Empty for the cluster's default.
  className: ""

# The startup probe allows this long for loading the data.
startupSeconds: 600
disruptionBudget: true

# Both need the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

resources:
  requests: {cpu: 500m, memory: 512Mi}
clusterDomain: cluster.local
podAnnotations: {}
nodeSelector: {}
tolerations: []
# Empty to prefer one pod per node.
affinity: {}
