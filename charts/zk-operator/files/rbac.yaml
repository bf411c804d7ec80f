# What `zk-operator run` may do, and no more: the end-to-end tests run it with exactly these rules.
# In all namespaces it is a ClusterRole; with --namespace the same rules make a Role in each of them.
rules:
  - apiGroups: [zkensemble.dev]
    resources: [zkensembles]
    verbs: [get, list, watch]
  - apiGroups: [zkensemble.dev]
    resources: [zkensembles/status, zknodes/status]
    verbs: [patch]
  # To name the resource as an owner that its objects must not outlive.
  - apiGroups: [zkensemble.dev]
    resources: [zkensembles/finalizers, zknodes/finalizers]
    verbs: [update]
  # `patch` is for the finalizer.
  - apiGroups: [zkensemble.dev]
    resources: [zknodes]
    verbs: [list, watch, patch]
  # In a Role, only its own namespace: finalizers have to go before that is deleted with the Role.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, delete]
  # For dry runs only: they show whether admission would refuse a member.
  - apiGroups: [""]
    resources: [pods, persistentvolumeclaims]
    verbs: [create]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # On OpenShift, a change of an object's owner needs `delete`. The operator deletes no ServiceAccount and no Secret.
  - apiGroups: [""]
    resources: [configmaps, serviceaccounts, services]
    verbs: [get, list, watch, create, patch, delete]
  # Only by name, never in bulk. The operator reads its own tokens, the credentials of each ZkNode, and whether the Secrets of an ensemble exist.
  # It also fetches TLS Secrets, whose private keys come with them, to recognise a member and to check what cert-manager issued.
  # `patch` renews the certificates that it issues itself.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch, delete]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, watch, patch, delete]
  # Which nodes members may soon have to leave, and which are lost. Nodes have no namespace: a Role leaves this out.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
  # Which nodes can use the volume of a pod that finds no node, which volumes an unbound PVC may get, and whether a class without
  # a StorageClass has volumes. A Role leaves this out too.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list]
  # Whether a storage class exists, before a volume is deleted for one of that class. A Role leaves this out too.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  # The agents for backups.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, create, patch, delete]
  - apiGroups: [apps]
    resources: [controllerrevisions]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors]
    verbs: [get, create, patch, delete]
  # For `issuerRef`. A request says why its Certificate is not issued.
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [cert-manager.io]
    resources: [certificaterequests]
    verbs: [list]
  # `list` finds why a pod does not start.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [list, create, patch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
