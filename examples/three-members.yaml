# Three voters: the ensemble keeps serving while any one of them is down.
# Try it here:       zk-operator local examples/three-members.yaml
# or on Kubernetes:  kubectl apply -f examples/three-members.yaml
apiVersion: zkensemble.dev/v1alpha1
kind: ZkEnsemble
metadata:
  name: three-members
  annotations:
    # Change the value to restart every member in turn.
    zkensemble.dev/restartedAt: ""
spec:
  replicas: 3
  storage:
    size: 10Gi
  config:
    # Any allowed zoo.cfg key; values are strings. A change of these two restarts the members in turn, the leader last.
    tickTime: "1000"
    snapCount: "100000"
  rollout:
    # How long a restarted member must have been back before the next one is touched.
    settleSeconds: 2
    drainSeconds: 30
