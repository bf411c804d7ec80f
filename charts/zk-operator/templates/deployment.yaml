{{- $replicas := .Values.replicas }}
{{- if kindIs "invalid" $replicas }}
{{- $replicas = ternary 2 1 .Values.leaderElection.enabled }}
{{- end }}
{{- if and (gt (int $replicas) 1) (not .Values.leaderElection.enabled) }}
{{- fail "several replicas need leaderElection.enabled: two operators that act at once cost the quorum" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "zk-operator.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "zk-operator.labels" . | nindent 4 }}
spec:
  replicas: {{ $replicas }}
  strategy:
    {{- if .Values.leaderElection.enabled }}
    {{- /* These are the defaults. A server-side apply removes only the fields that it has set, and Recreate forbids them. */}}
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 25%
      maxUnavailable: 25%
    {{- else }}
    type: Recreate
    {{- end }}
  selector:
    matchLabels:
      {{- include "zk-operator.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "zk-operator.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "zk-operator.serviceAccount" . }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: zk-operator
          image: {{ include "zk-operator.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - run
            - --admin-address=[::]:{{ .Values.metrics.port }}
            {{- if .Values.metrics.authentication }}
            - --admin-authentication=true
            {{- end }}
            - --leader-elect={{ .Values.leaderElection.enabled }}
            - --lease-name={{ include "zk-operator.fullname" . }}
            - --concurrency={{ .Values.concurrency }}
            - --max-concurrent-rollouts={{ .Values.maxConcurrentRollouts }}
            - --log-format={{ .Values.logFormat }}
            {{- if .Values.metrics.podMonitor.enabled }}
            - --no-pod-monitors
            {{- end }}
            {{- range .Values.watchNamespaces }}
            - --namespace={{ . }}
            {{- end }}
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: ZK_AGENT_IMAGE
              value: {{ include "zk-operator.image" . | quote }}
            - name: ZK_SERVER_IMAGE
              value: {{ include "zk-operator.serverImage" . | quote }}
            {{- with .Values.logLevel }}
            - name: RUST_LOG
              value: {{ . | quote }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: metrics
              containerPort: {{ .Values.metrics.port }}
          livenessProbe:
            httpGet:
              path: /live
              port: metrics
          readinessProbe:
            httpGet:
              path: /ready
              port: metrics
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range $key := list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ $key }}
                labelSelector:
                  matchLabels:
                    {{- include "zk-operator.selector" $ | nindent 20 }}
            {{- end }}
        {{- end }}
      {{- with include "zk-operator.tolerations" . | fromYamlArray }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
