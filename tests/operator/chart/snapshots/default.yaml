---
# Source: zk-operator/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: zk-operator
  namespace: operators
  labels:
    app.kubernetes.io/name: zk-operator
    app.kubernetes.io/instance: zk-operator
    app.kubernetes.io/part-of: zkensemble
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zk-operator-0.5.0
---
# Source: zk-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zk-operator
  labels:
    app.kubernetes.io/name: zk-operator
    app.kubernetes.io/instance: zk-operator
    app.kubernetes.io/part-of: zkensemble
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zk-operator-0.5.0
rules:
  - apiGroups:
    - zkensemble.dev
    resources:
    - zkensembles
    verbs:
    - get
    - list
    - watch
  - apiGroups:
    - zkensemble.dev
    resources:
    - zkensembles/status
    - zknodes/status
    verbs:
    - patch
  - apiGroups:
    - zkensemble.dev
    resources:
    - zkensembles/finalizers
    - zknodes/finalizers
    verbs:
    - update
  - apiGroups:
    - zkensemble.dev
    resources:
    - zknodes
    verbs:
    - list
    - watch
    - patch
  - apiGroups:
    - ""
    resources:
    - namespaces
    verbs:
    - get
  - apiGroups:
    - ""
    resources:
    - pods
    verbs:
    - get
    - list
    - watch
    - delete
  - apiGroups:
    - ""
    resources:
    - pods
    - persistentvolumeclaims
    verbs:
    - create
  - apiGroups:
    - ""
    resources:
    - pods/eviction
    verbs:
    - create
  - apiGroups:
    - ""
    resources:
    - configmaps
    - serviceaccounts
    - services
    verbs:
    - get
    - list
    - watch
    - create
    - patch
    - delete
  - apiGroups:
    - ""
    resources:
    - secrets
    verbs:
    - get
    - create
    - patch
    - delete
  - apiGroups:
    - ""
    resources:
    - persistentvolumeclaims
    verbs:
    - list
    - watch
    - patch
    - delete
  - apiGroups:
    - ""
    resources:
    - nodes
    verbs:
    - get
    - list
    - watch
  - apiGroups:
    - ""
    resources:
    - persistentvolumes
    verbs:
    - get
    - list
  - apiGroups:
    - storage.k8s.io
    resources:
    - storageclasses
    verbs:
    - get
  - apiGroups:
    - apps
    resources:
    - statefulsets
    verbs:
    - get
    - list
    - watch
    - create
    - patch
    - delete
  - apiGroups:
    - apps
    resources:
    - deployments
    verbs:
    - get
    - create
    - patch
    - delete
  - apiGroups:
    - apps
    resources:
    - controllerrevisions
    verbs:
    - list
  - apiGroups:
    - policy
    resources:
    - poddisruptionbudgets
    verbs:
    - get
    - list
    - watch
    - create
    - patch
    - delete
  - apiGroups:
    - networking.k8s.io
    resources:
    - networkpolicies
    verbs:
    - get
    - list
    - watch
    - create
    - patch
    - delete
  - apiGroups:
    - monitoring.coreos.com
    resources:
    - podmonitors
    verbs:
    - get
    - create
    - patch
    - delete
  - apiGroups:
    - cert-manager.io
    resources:
    - certificates
    verbs:
    - get
    - list
    - create
    - patch
    - delete
  - apiGroups:
    - cert-manager.io
    resources:
    - certificaterequests
    verbs:
    - list
  - apiGroups:
    - events.k8s.io
    resources:
    - events
    verbs:
    - list
    - create
    - patch
---
# Source: zk-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zk-operator-edit
  labels:
    app.kubernetes.io/name: zk-operator
    app.kubernetes.io/instance: zk-operator
    app.kubernetes.io/part-of: zkensemble
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zk-operator-0.5.0
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [zkensemble.dev]
    resources: [zknodes, zkensembles, zkensembles/scale]
    verbs: ["create","delete","deletecollection","patch","update"]
---
# Source: zk-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zk-operator-view
  labels:
    app.kubernetes.io/name: zk-operator
    app.kubernetes.io/instance: zk-operator
    app.kubernetes.io/part-of: zkensemble
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zk-operator-0.5.0
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [zkensemble.dev]
    resources: [zknodes, zkensembles]
    verbs: ["get","list","watch"]
---
# Source: zk-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: zk-operator
  labels:
    app.kubernetes.io/name: zk-operator
    app.kubernetes.io/instance: zk-operator
    app.kubernetes.io/part-of: zkensemble
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zk-operator-0.5.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: zk-operator
subjects:
  - kind: ServiceAccount
    name: zk-operator
    namespace: operators
---
# Source: zk-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zk-operator-lease
  namespace: operators
  labels:
    app.kubernetes.io/name: zk-operator
    app.kubernetes.io/instance: zk-operator
    app.kubernetes.io/part-of: zkensemble
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zk-operator-0.5.0
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [zk-operator]
    verbs: [get, update]
  # What is created has no name yet by which it could be allowed.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
---
# Source: zk-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: zk-operator-lease
  namespace: operators
  labels:
    app.kubernetes.io/name: zk-operator
    app.kubernetes.io/instance: zk-operator
    app.kubernetes.io/part-of: zkensemble
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zk-operator-0.5.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: zk-operator-lease
subjects:
  - kind: ServiceAccount
    name: zk-operator
    namespace: operators
---
# Source: zk-operator/templates/service.yaml
apiVersion: v1
kind: Service
metadata:
  name: zk-operator
  namespace: operators
  labels:
    app.kubernetes.io/name: zk-operator
    app.kubernetes.io/instance: zk-operator
    app.kubernetes.io/part-of: zkensemble
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zk-operator-0.5.0
spec:
  selector:
    app.kubernetes.io/name: zk-operator
    app.kubernetes.io/instance: zk-operator
  ports:
    - name: metrics
      port: 8080
      targetPort: metrics
---
# Source: zk-operator/templates/deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: zk-operator
  namespace: operators
  labels:
    app.kubernetes.io/name: zk-operator
    app.kubernetes.io/instance: zk-operator
    app.kubernetes.io/part-of: zkensemble
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zk-operator-0.5.0
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 25%
      maxUnavailable: 25%
  selector:
    matchLabels:
      app.kubernetes.io/name: zk-operator
      app.kubernetes.io/instance: zk-operator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: zk-operator
        app.kubernetes.io/instance: zk-operator
        app.kubernetes.io/part-of: zkensemble
        app.kubernetes.io/version: "0.5.0"
        app.kubernetes.io/managed-by: Helm
        helm.sh/chart: zk-operator-0.5.0
    spec:
      serviceAccountName: zk-operator
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: zk-operator
          image: "ghcr.io/zkensemble/zk-operator:0.5.0"
          imagePullPolicy: IfNotPresent
          args:
            - run
            - --admin-address=[::]:8080
            - --leader-elect=true
            - --lease-name=zk-operator
            - --concurrency=32
            - --max-concurrent-rollouts=1
            - --log-format=text
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: ZK_AGENT_IMAGE
              value: "ghcr.io/zkensemble/zk-operator:0.5.0"
            - name: ZK_SERVER_IMAGE
              value: "ghcr.io/zkensemble/zk-server:0.5.0"
          ports:
            - name: metrics
              containerPort: 8080
          livenessProbe:
            httpGet:
              path: /live
              port: metrics
          readinessProbe:
            httpGet:
              path: /ready
              port: metrics
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: zk-operator
                    app.kubernetes.io/instance: zk-operator
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: zk-operator
                    app.kubernetes.io/instance: zk-operator
      tolerations:
        - effect: NoExecute
          key: node.kubernetes.io/unreachable
          operator: Exists
          tolerationSeconds: 15
        - effect: NoExecute
          key: node.kubernetes.io/not-ready
          operator: Exists
          tolerationSeconds: 15
