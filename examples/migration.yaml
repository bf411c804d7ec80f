# Where an existing ZooKeeper ensemble is to be moved. A placeholder: `zk-operator` does not take over running members yet, so
# this one starts empty. Outside Kubernetes it works today, one member at a time: zk-server reads the zoo.cfg and the data
# directory of a Java server, and votes beside it.
apiVersion: zkensemble.dev/v1alpha1
kind: ZkEnsemble
metadata:
  name: migrated
spec:
  # The number of voters of the existing ensemble.
  replicas: 3
  storage:
    size: 20Gi
  config:
    # Use the value of the existing zoo.cfg, because session timeouts depend on it.
    tickTime: "2000"
