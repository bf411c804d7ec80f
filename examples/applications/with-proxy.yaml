# An application with the proxy as a sidecar, which keeps its connection open in a rolling restart of the ensemble `zoo`. See docs/tasks/proxy.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: application
spec:
  selector:
    matchLabels: {app: application}
  template:
    metadata:
      labels: {app: application}
    spec:
      initContainers:
        # As a sidecar, the proxy starts before the application, and stops after it.
        - name: zk-proxy
          restartPolicy: Always
          # Use the image that your members run. Changing this image later restarts the application's pods.
          image: ghcr.io/zkensemble/zk-server:0.5.0
          # zoo-headless resolves to every member, so the proxy can skip a member on a failed node.
          # After a fast rolling restart, DNS can return only old addresses for 30 s. The Service zoo covers that time.
          command: [zk-server, proxy, "--members=zoo-headless:2181,zoo:2181"]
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
        # Replace this with your application. Its connection string is 127.0.0.1:2181.
        - name: application
          image: ghcr.io/zkensemble/zk-server:0.5.0
          command: [zk-cli, -server, "127.0.0.1:2181"]
          stdin: true
          securityContext: *restricted
