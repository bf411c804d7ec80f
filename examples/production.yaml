# Five voters keep serving while one is restarted and another one fails.
apiVersion: zkensemble.dev/v1alpha1
kind: ZkEnsemble
metadata:
  name: production
spec:
  replicas: 5
  # With a version named here, an upgrade of the operator restarts no member.
  version: 0.2.0
  resources:
    requests:
      cpu: "1"
      memory: 2Gi
    limits:
      # The tree lives in memory. A limit on CPU would only hold up heartbeats.
      memory: 2Gi
  storage:
    # Every write waits for the disks of a majority: take a class with a fast fsync. It cannot be changed later.
    storageClassName: fast
    size: 50Gi
    reclaimPolicy: Retain
  config:
    autopurge.purgeInterval: "1"
    autopurge.snapRetainCount: "5"
    # Per address: one client that leaks connections harms itself alone.
    maxClientCnxns: "200"
    4lw.commands.whitelist: srvr, mntr, ruok
  rollout:
    settleSeconds: 30
    drainSeconds: 120
