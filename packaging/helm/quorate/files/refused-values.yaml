# Values of Bitnami's ZooKeeper chart that this chart does not implement, and must not ignore: the
# servers would lose data, protection or reachability. Empty values and those in `except` pass.
args: {advice: remove it}
command: {advice: remove it, except: [[/scripts/setup.sh]]}
configuration: {advice: put its keys into config}
diagnosticMode.enabled: {advice: use maintenance}
dnsConfig: {advice: remove it}
dnsPolicy: {advice: remove it, except: [ClusterFirst]}
existingConfigmap: {advice: put its keys into config}
extraDeploy: {advice: "apply these objects separately; if they are installed, first annotate them with helm.sh/resource-policy=keep"}
extraEnvVars: {advice: "use config for settings of the server, and extraEnv for other variables"}
extraEnvVarsCM: {advice: "use config for settings of the server, and extraEnv for other variables"}
extraEnvVarsSecret: {advice: "use config for settings of the server, and extraEnv for other variables"}
hostAliases: {advice: remove it}
image.digest: {advice: append the digest to image.tag}
initContainers: {advice: remove it}
lifecycleHooks: {advice: remove it}
metrics.enabled: {advice: "metrics are always on port 7000; use serviceMonitor"}
nodeAffinityPreset.type: {advice: use affinity}
persistence.dataLogDir.existingClaim: {advice: bind its volume to a claim data-log-NAME-0}
persistence.dataLogDir.selector: {advice: create the claims data-log-NAME-N yourself}
persistence.existingClaim: {advice: bind its volume to a claim data-NAME-0}
persistence.selector: {advice: create the claims data-NAME-N yourself}
podAffinityPreset: {advice: use affinity}
podAntiAffinityPreset: {advice: use affinity, except: [soft]}
schedulerName: {advice: remove it}
service.clusterIP: {advice: create a second Service}
service.extraPorts: {advice: create a second Service}
service.headless.servicenameOverride: {advice: remove it, except: [headless]}
service.type: {advice: create a second Service, except: [ClusterIP]}
sidecars: {advice: remove it}
updateStrategy.rollingUpdate: {advice: remove it}
updateStrategy.type: {advice: remove it, except: [RollingUpdate]}
zooServers: {advice: put the server.N keys into config}
