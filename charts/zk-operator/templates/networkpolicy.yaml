{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zk-operator.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "zk-operator.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "zk-operator.selector" . | nindent 6 }}
  policyTypes: [Ingress{{ if .Values.networkPolicy.egress }}, Egress{{ end }}]
  ingress:
    - ports:
        # OVN-Kubernetes takes the name of a port for all ports.
        - { port: {{ .Values.metrics.port }}, protocol: TCP }
  {{- if .Values.networkPolicy.egress }}
  egress:
    # The DNS pods of OpenShift listen on 5353.
    - ports:
        {{- range list 53 5353 }}
        - { port: {{ . }}, protocol: UDP }
        - { port: {{ . }}, protocol: TCP }
        {{- end }}
    - ports:
        {{- range .Values.networkPolicy.apiServerPorts | default (list 443 6443) }}
        - { port: {{ . }}, protocol: TCP }
        {{- end }}
    - to:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              app.kubernetes.io/managed-by: zk-operator
      ports:
        - { port: 8080, protocol: TCP }
  {{- end }}
{{- end }}
