# Values of the operator's chart. Helm rejects unknown keys.

# Registry of all images, such as registry.example.com:5000/mirror. It replaces `image.registry` and `serverImage.registry`. The values
# below `global` of a parent chart have no effect.
imageRegistry: ""

# The image of the operator and of the backup agents.
image:
  # Registry of the image. It does not apply to members: see `imageRegistry`.
  registry: ghcr.io
  # Path of the image in the registry.
  repository: zkensemble/zk-operator
  # Tag of the image. If it is empty, the tag is the chart's appVersion.
  tag: ""
  # A digest such as sha256:..., which replaces the tag.
  digest: ""
  # Pull policy of the operator's pod.
  pullPolicy: IfNotPresent
  # Pull secrets of the operator's pod, each as `{name: NAME}`. They do not apply to members and agents: see `serverImage`.
  pullSecrets: []

# The image of members whose ensemble has no `spec.image`. After a change, the operator restarts `maxConcurrentRollouts` ensembles at a
# time. If the registry needs a login, first create a pull secret in the namespace of each ensemble, and name it in
# `spec.podTemplate.imagePullSecrets`. The backup agents use it too.
serverImage:
  # Registry of the image. An ensemble with `spec.version` keeps its version and moves to this registry too, so copy that tag first.
  registry: ghcr.io
  # Path of the image in the registry.
  repository: zkensemble/zk-server
  # Tag for ensembles without `spec.version`. If it is empty, the tag is the operator's own version.
  tag: ""

# Number of operator pods. If it is not set, there are two, or one without the lease. The second takes over within 20 s if the node of
# the first is lost. An ensemble that loses a voter with that node may need the operator to get its quorum back.
replicas: null

# The lease that lets one operator pod act at a time.
leaderElection:
  # Turn it off only for a single replica whose old pod is gone before the new one starts.
  enabled: true

# Namespaces whose ensembles the operator manages. An empty list means all. With a list, the operator gets a Role in each namespace and
# no ClusterRole. It then cannot read nodes: `spec.replaceLostMembersAfter` has no effect, and leaders stay on cordoned nodes.
watchNamespaces: []

# Number of ensembles that the operator works on at the same time.
concurrency: 32

# Number of ensembles that restart at the same time after an upgrade of the operator or a change of `serverImage`. The next ensemble
# begins when one is ready again. An ensemble with `spec.image` does not restart, and one with `spec.version` only for another repository.
maxConcurrentRollouts: 1

# The definitions of ZkEnsemble and ZkNode.
crds:
  # Installs the definitions as a part of the release, so that an upgrade updates them.
  install: true
  # Whether `helm uninstall` leaves the definitions. If it does not, Kubernetes deletes every ZkEnsemble and its members.
  keep: true

# The operator's permissions.
rbac:
  # Creates the roles and their bindings.
  create: true
  # Adds the resources to Kubernetes' own roles view, edit and admin.
  aggregate: true

# The operator's ServiceAccount.
serviceAccount:
  # Creates the ServiceAccount.
  create: true
  # Its name. If it is empty, the name is that of the Deployment, or `default` if the chart creates no ServiceAccount.
  name: ""
  # Annotations of the ServiceAccount.
  annotations: {}

# error, warn, info, debug or trace, or a filter such as info,zk_operator=debug. If it is empty, the operator uses its own default.
logLevel: ""
# Format of log lines: text or json.
logFormat: text

# Metrics and the status page. The monitors and the rule need the Prometheus operator.
metrics:
  # Creates a Service for the port. The pod serves /metrics, /live and /ready in any case.
  enabled: true
  # Port of the metrics, the probes and the status page.
  port: 8080
  # Shows /metrics and the status page only to users who may `get` them, as their bearer token proves. It needs cluster-wide
  # rights, with `watchNamespaces` too.
  authentication: false
  # A ServiceMonitor that scrapes the operator.
  serviceMonitor:
    # Creates the ServiceMonitor.
    enabled: false
    # Time between two scrapes.
    interval: 15s
    # Labels by which Prometheus selects the ServiceMonitor.
    labels: {}
  # A PodMonitor that scrapes the members of all ensembles that the operator manages.
  podMonitor:
    # Creates the PodMonitor.
    enabled: false
    # Time between two scrapes.
    interval: 15s
    # Labels by which Prometheus selects the PodMonitor.
    labels: {}
  # A PrometheusRule with the alerts of files/alerts.yaml.
  prometheusRule:
    # Creates the PrometheusRule.
    enabled: false
    # Labels by which Prometheus selects the PrometheusRule.
    labels: {}

# A ConfigMap with the dashboard, for the sidecar of Grafana's chart.
dashboards:
  # Creates the ConfigMap.
  enabled: false
  # The label that the sidecar looks for.
  label: grafana_dashboard
  # The value of that label.
  labelValue: "1"
  # Namespace of the ConfigMap. If it is empty, the namespace is that of the release.
  namespace: ""

# A PodDisruptionBudget for the operator's pods.
podDisruptionBudget:
  # Creates the budget. Use it only with two replicas or more.
  enabled: false
  # Number of operator pods that an eviction must leave.
  minAvailable: 1

# A NetworkPolicy for the operator's pods.
networkPolicy:
  # Creates the policy. It allows incoming connections only to the metrics port.
  enabled: false
  # Also limits the operator's own connections: to DNS, to members and agents, and to `apiServerPorts`. A namespace that denies
  # egress by default needs that.
  egress: false
  # Ports of the API server. With `egress`, the operator may connect to these ports of any address.
  apiServerPorts: [443, 6443]

# CPU and memory of the operator's container.
resources:
  # What the scheduler reserves.
  requests:
    # Reserved CPU.
    cpu: 50m
    # Reserved memory.
    memory: 64Mi
  # What the container may use at most.
  limits:
    # The kernel kills the operator if it uses more memory.
    memory: 256Mi

# Security context of the operator's pod.
podSecurityContext:
  # The kubelet refuses to run the operator as root.
  runAsNonRoot: true
  # The filter for system calls.
  seccompProfile:
    # RuntimeDefault is the filter of the container runtime.
    type: RuntimeDefault

# Security context of the operator's container.
securityContext:
  # Whether a process may gain more privileges than its parent.
  allowPrivilegeEscalation: false
  # Mounts the image read-only.
  readOnlyRootFilesystem: true
  # Linux capabilities of the container.
  capabilities:
    # Capabilities to remove. The operator needs none.
    drop: [ALL]

# Labels that the operator's node must have.
nodeSelector: {}
# Affinity of the operator's pods. If it is empty, they prefer different nodes and zones.
affinity: {}
# Tolerations of the operator's pods. With the lease, the chart adds those that move the operator off a lost node after 15 s instead of
# five minutes, unless you list your own for these taints.
tolerations: []
# Topology spread constraints of the operator's pods.
topologySpreadConstraints: []
# PriorityClass of the operator's pods.
priorityClassName: ""
# Further labels of the operator's pods.
podLabels: {}
# Annotations of the operator's pods.
podAnnotations: {}

# Further entries for `env` of the operator's container.
extraEnv: []

# Further objects of the release, each as an object or as a string. Helm renders them as templates.
extraObjects: []

# Replaces the chart's name in the names and labels of objects.
nameOverride: ""
# Replaces the whole name of the Deployment and of the other objects.
fullnameOverride: ""
