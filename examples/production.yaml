# An ensemble for production. docs/tasks/production.md has the commands and the checklist. Before you apply it, you need:
#
# - nodes in three zones, and a storage class `fast` whose volumes can grow
# - the bucket `backups`, and its keys in the Secret `s3` (docs/tasks/backup.md)
#
# Give clients the addresses of all members: kubectl get zke production -o jsonpath='{.status.connectionString}'
apiVersion: zkensemble.dev/v1alpha1
kind: ZkEnsemble
metadata:
  name: production
spec:
  # Five voters keep serving while one restarts and another one fails.
  replicas: 5
  podTemplate:
    topologySpreadConstraints:
      # At most two voters in a zone. In a cluster without zones, use kubernetes.io/hostname.
      - topologyKey: topology.kubernetes.io/zone
        # Set this to the number of voters that the quorum can lose: 1 of 3, 2 of 5, or 3 of 7.
        maxSkew: 2
        # A number above that of your zones makes maxSkew a fixed limit for each zone, also while another zone is down.
        minDomains: 100
        whenUnsatisfiable: DoNotSchedule
  # Memory for up to 2 million small znodes (docs/tasks/sizing.md).
  resources:
    requests:
      cpu: "1"
      memory: 2Gi
    # There is no CPU limit, because a throttled member sends its heartbeats late.
    limits:
      memory: 2Gi
  storage:
    storageClassName: fast
    size: 50Gi
    autoExpand:
      max: 200Gi
  # The operator issues the certificate. Clients find its CA in the ConfigMap of their ZkNode, and in the ConfigMap production.ca.
  tls:
    client:
      plaintext: false
  # Applications authenticate with the password of their ZkNode resource.
  auth:
    required: true
    alsoAccept: [ZkNode]
  networkPolicy:
    # With a mode, the operator writes its policies also in a namespace that has others.
    mode: Strict
    egress: true
    clients:
      # Only pods of this namespace that have this label may connect as clients, beside those of spec.tenants.
      - podSelector:
          matchLabels:
            zookeeper-client: production
  backup:
    destinationPath: s3://backups/zookeeper
    s3Credentials:
      accessKeyId: { name: s3, key: ACCESS_KEY_ID }
      secretAccessKey: { name: s3, key: SECRET_ACCESS_KEY }
      region: { name: s3, key: REGION }
    schedule: "0 3 * * *"
    retentionPolicy: 30d
  metrics:
    # This needs the Prometheus Operator. It has no effect if the chart has metrics.podMonitor.enabled, which scrapes the members of all ensembles.
    podMonitor: true
    # kube-prometheus-stack selects only monitors with the name of its Helm release.
    labels: { release: kube-prometheus-stack }
  config:
    audit.enable: "true"
    # Members refuse writes beyond the hard limits in spec.quota of a ZkNode.
    enforceQuota: "true"
    # An application can use only the path of its ZkNode.
    enforceChroots: "true"
    # The number of connections that a member accepts from one IP address.
    maxClientCnxns: "200"
    # If Solr uses this ensemble, add conf, which Solr's status page needs.
    4lw.commands.whitelist: srvr, mntr, ruok
  rollout:
    settleSeconds: 30
    drainSeconds: 120
