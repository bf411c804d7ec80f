# Three members as one would write them without an operator, with the image's own entry point.
apiVersion: v1
kind: ConfigMap
metadata: {name: zk}
data:
  zoo.cfg: |
    tickTime=500
    maxSessionTimeout=40000
    initLimit=20
    syncLimit=10
    dataDir=/var/lib/zookeeper
    clientPort=2181
    server.1=zk-0.zk:2888:3888
    server.2=zk-1.zk:2888:3888
    server.3=zk-2.zk:2888:3888
  # The content of each member's myid, by the name of its pod.
  zk-0: "1"
  zk-1: "2"
  zk-2: "3"
---
apiVersion: v1
kind: Service
metadata: {name: zk}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: zk}
  ports: [{port: 2181}]
---
apiVersion: v1
kind: Service
metadata: {name: zk-client}
spec:
  selector: {app: zk}
  ports: [{port: 2181}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: zk}
spec:
  serviceName: zk
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: zk}}
  template:
    metadata: {labels: {app: zk}}
    spec:
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: zookeeper
          image: ghcr.io/zkensemble/zk-server:0.5.0
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          readinessProbe:
            httpGet: {path: /ready, port: 8080}
            periodSeconds: 1
          lifecycle:
            preStop: {exec: {command: [zk-server, drain, --config, /etc/zookeeper/zoo.cfg]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/zookeeper}
            - {name: config, mountPath: /etc/zookeeper}
            - {name: config, mountPath: /var/lib/zookeeper/myid, subPathExpr: $(POD)}
      volumes:
        - name: config
          configMap: {name: zk}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 128Mi}}
