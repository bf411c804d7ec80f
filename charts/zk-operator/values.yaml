# Values of the operator's chart. values.schema.json refuses unknown keys.

image:
  registry: ghcr.io
  repository: zkensemble/zk-operator
  # The chart's appVersion unless set.
  tag: ""
  # A digest such as sha256:..., which replaces the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# One replica is enough, because ensembles serve without their operator. Further replicas wait for the lease.
replicas: 1

leaderElection:
  # Turn it off only for a single replica whose old pod is gone before the new one starts.
  enabled: true

# Namespaces whose ensembles the operator manages. An empty list means all. With a list, the operator gets a Role in each
# namespace and no ClusterRole.
watchNamespaces: []

# The number of ensembles that the operator works on at the same time.
concurrency: 32

# Ensembles that a new version of the operator changes at the same time. It restarts their members one by one, and goes on with the
# next ensemble when one is ready again. An ensemble that names `version` or `image` is left alone.
maxConcurrentRollouts: 1

crds:
  # Installs the definitions of ZkEnsemble and ZkNode as a part of the release, so that an upgrade updates them.
  install: true
  # Whether `helm uninstall` leaves the definition. Without it every ZkEnsemble is deleted, and its members with it.
  keep: true

rbac:
  create: true
  # Adds the resource to Kubernetes' own roles view, edit and admin.
  aggregate: true

serviceAccount:
  create: true
  # The release's name unless set.
  name: ""
  annotations: {}

# error, warn, info, debug or trace, or a filter such as info,zk_operator=debug. The operator's own default unless set.
logLevel: ""
# text or json.
logFormat: text

metrics:
  # The Service; /metrics, /live and /ready are there in any case.
  enabled: true
  port: 8080
  # Shows /metrics and the status page only to users who may `get` them. Their tokens say who they are. It needs cluster-wide
  # rights, with watchNamespaces too.
  authentication: false
  # Scrapes the operator. The kinds below need the Prometheus operator.
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}
  # Scrapes the members of all ensembles that the operator manages.
  podMonitor:
    enabled: false
    interval: 15s
    labels: {}
  # The alerts of files/alerts.yaml.
  prometheusRule:
    enabled: false
    labels: {}

# A ConfigMap for the sidecar of Grafana's chart.
dashboards:
  enabled: false
  label: grafana_dashboard
  labelValue: "1"
  # The release's namespace unless set.
  namespace: ""

podDisruptionBudget:
  # Useful with two replicas or more.
  enabled: false
  minAvailable: 1

networkPolicy:
  # Allows only requests to the metrics port.
  enabled: false
  # Also limits the operator's own connections: to DNS, to members and agents, and to these ports of any address. A
  # namespace that denies egress by default needs that.
  egress: false
  apiServerPorts: [443, 6443]

resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 256Mi

podSecurityContext:
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault

securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

nodeSelector: {}
affinity: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# Entries of a container's `env`.
extraEnv: []

# Further objects of the release; strings and values in them are templates.
extraObjects: []

nameOverride: ""
fullnameOverride: ""
