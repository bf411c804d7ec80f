---
# Source: zk-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zk-operator
  namespace: prod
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
kind: Role
metadata:
  name: zk-operator
  namespace: staging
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
kind: RoleBinding
metadata:
  name: zk-operator
  namespace: prod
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
  name: zk-operator
subjects:
  - kind: ServiceAccount
    name: somebody
    namespace: operators
---
# Source: zk-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: zk-operator
  namespace: staging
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
  name: zk-operator
subjects:
  - kind: ServiceAccount
    name: somebody
    namespace: operators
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
  replicas: 1
  strategy:
    type: Recreate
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
      serviceAccountName: somebody
      imagePullSecrets:
        - name: pull
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: zk-operator
          image: "registry.example.com/zkensemble/zk-operator@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
          imagePullPolicy: IfNotPresent
          args:
            - run
            - --admin-address=[::]:8080
            - --leader-elect=false
            - --lease-name=zk-operator
            - --concurrency=32
            - --max-concurrent-rollouts=1
            - --log-format=text
            - --namespace=prod
            - --namespace=staging
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: ZK_AGENT_IMAGE
              value: "registry.example.com/zkensemble/zk-operator@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
            - name: ZK_SERVER_IMAGE
              value: "ghcr.io/zkensemble/zk-server"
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
