# docs/operating/kubernetes.md explains how to scale, back up and recover. docs/operating/bitnami.md lists
# the values that a parent chart can pass as it would to a ZooKeeper subchart.
image:
  # Replaces the registry in `repository`, if that has one.
  registry: ""
  repository: quorate
  # Empty for the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The names of the volumes depend on these two, so do not change them after the installation.
nameOverride: ""
fullnameOverride: ""
# Takes over a release of Bitnami's ZooKeeper chart with its volumes, and must then stay set. See
# docs/operating/bitnami.md.
fromBitnami: false
# Labels for all objects and pods.
commonLabels: {}

serviceAccount:
  # Null means false, but true with fromBitnami.
  create: null
  # Empty for the StatefulSet's name with `create`, and otherwise for the namespace's default.
  name: ""
  annotations: {}
  # Whether pods get the account's token. The server does not use it. The backup job has its own.
  automount: false

# Parent charts read these ports. They cannot be changed.
containerPorts: {client: 2181}
service:
  ports: {client: 2181}

# The number of pods; null for `replicaCount`, or else 3.
replicas: null
# The number of server lines in zoo.cfg; 0 means one per pod.
servers: 0
# The number of servers that vote; the others are observers. 0 means all.
voters: 0
# zab, raft, paxos or totem. Existing data needs `quorate migrate` before this can change.
engine: zab
# When servers without data found a new ensemble: all (if every voter is running and has none),
# never, or quorum. Empty means all for `helm install`, and never from the first `helm upgrade` on.
bootstrap: ""
# Additional zoo.cfg keys. They override the chart's.
config: {}

# Names of Secrets with tls.crt, tls.key and ca.crt, as cert-manager writes them.
tls:
  # Clients then connect to port 2281, or to 3181 with fromBitnami.
  clientSecret: ""
  # need, want or none. Empty means need, but with fromBitnami, `tls.client.auth` or else none.
  clientAuth: ""
  # Whether the plaintext port 2181 also stays open. Null means false, but true with fromBitnami.
  keepPlainPort: null
  # Any certificate from this CA can join the ensemble, so do not use the clients' CA. The
  # certificate needs the name *.HEADLESS_SERVICE.NAMESPACE.svc.CLUSTER_DOMAIN.
  memberSecret: ""

# The name of a Secret whose key `token` is required on the admin and metrics ports. Without it, the
# admin commands `snapshot` and `restore` are disabled.
tokenSecret: ""
# The name of a Secret whose key `jaas.conf` enables SASL. Its other keys, such as keytabs and
# krb5.conf, appear in /secrets/jaas.
jaasSecret: ""

storage:
  # Empty for `persistence.size`, or else 10Gi.
  size: ""
  # Empty for the cluster's default.
  className: ""

backup:
  # A cron schedule, such as "0 3 * * *". Empty for no backups.
  schedule: ""
  # An existing PersistentVolumeClaim for the backups. It must be mountable on the node of `pod`.
  claimName: ""
  # The number of backups to keep.
  keep: 7
  # The ordinal of the pod that provides the backups.
  pod: 0
  # The job mounts that pod's volume. Under SELinux, that can lock the server out of its files.
  # With false, it uses `pods/exec` instead, for which the chart creates a Role.
  mountData: true
  # A backup needs a few MiB, whatever the size of the tree.
  resources: {}

# Pod ordinals, such as [0, 1, 2]. If there are any, ALL servers stop, and an idle pod NAME-tools-N
# mounts each listed volume, for `quorate recover`, `restore`, `migrate` and `inspect`.
maintenance: []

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
# A ConfigMap for Grafana's sidecar. One serves all ensembles.
grafanaDashboard:
  enabled: false
  # Empty for grafana_dashboard: "1".
  labels: {}

# limits.memory is the server's memory budget. By default, an installation gets 2Gi or the request,
# whichever is larger, and an upgrade keeps the servers' limit. A lower limit also lowers these requests.
resources:
  requests: {cpu: 500m, memory: 512Mi}
clusterDomain: cluster.local
# Both apply only to the servers.
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
# Empty to prefer one pod per node.
affinity: {}
# To spread the servers over zones; `labelSelector` defaults to the servers of this release:
#   - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}
topologySpreadConstraints: []
priorityClassName: ""

# Empty to run as user and group 1000. Any other value replaces the default entirely. To let
# OpenShift choose the user: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
podSecurityContext: {}
# The container's. Empty for a read-only root file system, and no capabilities or escalation.
securityContext: {}

# Added to servers and maintenance pods, in the syntax of Kubernetes.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
