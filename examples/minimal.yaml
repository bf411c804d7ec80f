# The smallest resource: three voters with 10 GiB each. Everything else has a default: kubectl explain zke.spec
apiVersion: zkensemble.dev/v1alpha1
kind: ZkEnsemble
metadata:
  name: zoo
spec: {}
