apiVersion: v2
name: zk-operator
description: The operator of ZkEnsemble, which runs ZooKeeper ensembles on Kubernetes
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.31.0-0"
home: https://github.com/zkensemble/zkensemble
sources:
  - https://github.com/zkensemble/zkensemble
keywords: [zookeeper, operator, quorum]
