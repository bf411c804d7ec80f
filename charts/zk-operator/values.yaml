# Values of the operator's chart. Helm rejects unknown keys.

# The registry from which to pull all images, for example registry.example.com:5000/mirror. If you set it, it replaces both
# `image.registry` and `serverImage.registry`. The chart ignores the `global` values of a parent chart.
imageRegistry: ""

# The image of the operator and of the backup agents.
image:
  # The registry of the operator's image. To move the members' image too, set `imageRegistry` instead.
  registry: ghcr.io
  # The path of the operator's image in the registry.
  repository: zkensemble/zk-operator
  # The tag of the operator's image. If it is empty, the tag is the chart's appVersion.
  tag: ""
  # A digest of the operator's image, such as sha256:... If you set it, it replaces the tag.
  digest: ""
  # Pull policy of the operator's pod.
  pullPolicy: IfNotPresent
  # Pull secrets of the operator's pod, each as `{name: NAME}`. For members and backup agents, set
  # `spec.podTemplate.imagePullSecrets` in each ensemble.
  pullSecrets: []

# The image of the ZooKeeper server, for each ensemble that has no `spec.image`. A change causes a rolling restart of those ensembles,
# `maxConcurrentRollouts` at a time. If the registry needs credentials, first create a pull secret in the namespace of each ensemble,
# and name it in `spec.podTemplate.imagePullSecrets`. The ensemble's backup agent uses that secret too.
serverImage:
  # The registry of the server's image. An ensemble with `spec.version` keeps its version but also moves to this registry, so copy
  # the image of that version there first.
  registry: ghcr.io
  # The path of the server's image in the registry.
  repository: zkensemble/zk-server
  # The server's tag for ensembles without `spec.version`. If it is empty, the tag is the operator's own version.
  tag: ""

# The number of operator pods. The default is two, or one if `leaderElection.enabled` is false. One pod does the work, and the second
# takes over within 20 s if the node of the first is lost. That matters, because an ensemble that loses a voter with the same node may
# need the operator to get its quorum back.
replicas: null

# Leader election among the operator's pods. They use a Kubernetes Lease, so that only one of them acts at a time.
leaderElection:
  # Turns the leader election on. Turn it off only if you run a single operator pod, whose old pod is gone before a new one starts.
  enabled: true

# The namespaces whose ensembles the operator manages. An empty list means all namespaces. With a list, the operator gets a Role in each
# namespace and no ClusterRole, so it cannot read nodes. `spec.replaceLostMembersAfter` then has no effect, and the operator does not
# move leadership away from a cordoned node.
watchNamespaces: []

# The number of ensembles that the operator reconciles at the same time.
concurrency: 32

# The number of ensembles that restart at the same time after an upgrade of the operator or a change of `serverImage`. The next ensemble
# begins when one is ready again. An ensemble with `spec.image` does not restart for these changes. An ensemble with `spec.version`
# restarts only if the registry or the repository of the server's image changes.
maxConcurrentRollouts: 1

# The CRDs ZkEnsemble and ZkNode.
crds:
  # Installs the CRDs as a part of the Helm release, so that `helm upgrade` updates them.
  install: true
  # Keeps the CRDs at `helm uninstall`. If this is false, `helm uninstall` deletes them, and with them every ZkEnsemble and its members.
  keep: true

# The RBAC permissions of the operator and of its users.
rbac:
  # Creates the operator's roles and their bindings.
  create: true
  # Adds permissions for ZkEnsemble and ZkNode resources to the built-in roles view, edit and admin of Kubernetes.
  aggregate: true

# The operator's ServiceAccount.
serviceAccount:
  # Creates the ServiceAccount.
  create: true
  # The name of the ServiceAccount. If it is empty, the name is that of the Deployment, or `default` if the chart creates no ServiceAccount.
  name: ""
  # Annotations of the ServiceAccount.
  annotations: {}

# The operator's log level: error, warn, info, debug or trace, or a filter such as info,zk_operator=debug. If it is empty, the operator
# uses its own default.
logLevel: ""
# The format of the operator's log lines: text or json.
logFormat: text

# The operator's metrics and status page. The ServiceMonitor, the PodMonitor and the PrometheusRule need the Prometheus Operator.
metrics:
  # Creates a Service for the operator's metrics port. The pod serves /metrics, /live and /ready also without the Service.
  enabled: true
  # The port on which the operator serves its metrics, its probes and the status page.
  port: 8080
  # Requires a Kubernetes token for /metrics and the status page. The token's user must be allowed to `get` those paths. To check tokens,
  # the operator gets a ClusterRole, even if you set `watchNamespaces`. Without this, only `kubectl port-forward` reaches the page.
  authentication: false
  # A ServiceMonitor that scrapes the operator.
  serviceMonitor:
    # Creates the ServiceMonitor.
    enabled: false
    # Time between two scrapes.
    interval: 15s
    # Labels by which Prometheus selects the ServiceMonitor, for example `release: kube-prometheus-stack`.
    labels: {}
  # A PodMonitor that scrapes the members of all ensembles that the operator manages.
  podMonitor:
    # Creates the PodMonitor.
    enabled: false
    # Time between two scrapes.
    interval: 15s
    # Labels by which Prometheus selects the PodMonitor, for example `release: kube-prometheus-stack`.
    labels: {}
  # A PrometheusRule with the alerts of files/alerts.yaml.
  prometheusRule:
    # Creates the PrometheusRule.
    enabled: false
    # Labels by which Prometheus selects the PrometheusRule, for example `release: kube-prometheus-stack`.
    labels: {}

# A ConfigMap with the Grafana dashboard. The sidecar of Grafana's Helm chart finds it by a label, and loads it.
dashboards:
  # Creates the ConfigMap.
  enabled: false
  # The name of the label that Grafana's sidecar looks for.
  label: grafana_dashboard
  # The value of the label that Grafana's sidecar looks for.
  labelValue: "1"
  # Namespace of the ConfigMap. If it is empty, the namespace is that of the release.
  namespace: ""

# A PodDisruptionBudget for the operator's pods.
podDisruptionBudget:
  # Creates the PodDisruptionBudget. Use it only with two operator pods or more, because it would otherwise block node drains.
  enabled: false
  # The number of operator pods that must stay available during an eviction.
  minAvailable: 1

# A NetworkPolicy for the operator's pods.
networkPolicy:
  # Creates the NetworkPolicy. It allows incoming connections only to the metrics port.
  enabled: false
  # Adds egress rules, which let the operator connect only to DNS, to members and backup agents, and to `apiServerPorts`. Turn this on if
  # the operator's namespace denies egress by default.
  egress: false
  # Ports of the API server. With `egress`, the operator may connect to these ports of any address.
  apiServerPorts: [443, 6443]

# CPU and memory of the operator's container.
resources:
  # What the scheduler reserves for the operator.
  requests:
    # Reserved CPU.
    cpu: 50m
    # Reserved memory.
    memory: 64Mi
  # What the container may use at most.
  limits:
    # The kernel kills the operator if it uses more memory.
    memory: 512Mi

# Security context of the operator's pod.
podSecurityContext:
  # The kubelet refuses to run the operator as root.
  runAsNonRoot: true
  # The seccomp filter for the operator's system calls.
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
# Tolerations of the operator's pods. With leader election, the chart adds tolerations that move the operator off a lost node after 15 s
# instead of five minutes. Your own toleration for the same taint replaces the chart's.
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

# Further Kubernetes objects to install with the chart, each as an object or as a string. Helm renders them as templates.
extraObjects: []

# Replaces the chart's name in the names and labels of objects.
nameOverride: ""
# Replaces the whole name of the Deployment and of the other objects.
fullnameOverride: ""
