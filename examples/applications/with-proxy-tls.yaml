# An application with its own chroot in the ensemble of production.yaml. The proxy sidecar adds TLS. See docs/tasks/proxy.md.
apiVersion: zkensemble.dev/v1alpha1
kind: ZkNode
metadata:
  name: application
spec:
  ensemble: production
  path: /application
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: application
spec:
  selector:
    matchLabels: {app: application}
  template:
    metadata:
      # The NetworkPolicy of the ensemble admits only pods with the label zookeeper-client.
      labels: {app: application, zookeeper-client: production}
    spec:
      volumes:
        # The operator puts the ensemble's CA into the ConfigMap of each ZkNode.
        - name: authority
          configMap:
            name: application-zookeeper
            items: [{key: ca.crt, path: ca.crt}]
      initContainers:
        - name: zk-proxy
          restartPolicy: Always
          # Use the image that your members run. Changing this image later restarts the application's pods.
          image: ghcr.io/zkensemble/zk-server:0.5.0
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          command:
            - zk-server
            - proxy
            # The headless Service resolves to every member, so the proxy can skip a member on a failed node.
            # After a fast rolling restart, DNS can return only old addresses for 30 s. The second Service covers that time.
            - --members=production-headless.$(NAMESPACE).svc.cluster.local:2281,production.$(NAMESPACE).svc:2281
            - -Dzookeeper.client.secure=true
            - -Dzookeeper.ssl.trustStore.location=/etc/authority/ca.crt
          volumeMounts:
            - {name: authority, mountPath: /etc/authority, readOnly: true}
          resources:
            requests: {cpu: 10m, memory: 20Mi}
            limits: {memory: 48Mi}
          securityContext: &restricted
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
      containers:
        # Replace this with your application. It connects to 127.0.0.1:2181 without TLS, and authenticates with `digest`.
        - name: application
          image: ghcr.io/zkensemble/zk-server:0.5.0
          envFrom:
            - configMapRef: {name: application-zookeeper}
            - secretRef: {name: application-zookeeper}
          command: [sh, -c, '{ echo "addauth digest $username:$password"; cat; } | zk-cli -server "127.0.0.1:2181$ZOOKEEPER_CHROOT"']
          stdin: true
          securityContext: *restricted
