{{- define "zk-operator.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "zk-operator.fullname" -}}
{{- $name := include "zk-operator.name" . }}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride | trunc 63 | trimSuffix "-" }}
{{- else if contains $name .Release.Name }}
{{- .Release.Name | trunc 63 | trimSuffix "-" }}
{{- else }}
{{- printf "%s-%s" .Release.Name $name | trunc 63 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{- define "zk-operator.selector" -}}
app.kubernetes.io/name: {{ include "zk-operator.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "zk-operator.labels" -}}
{{ include "zk-operator.selector" . }}
app.kubernetes.io/part-of: zkensemble
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "zk-operator.serviceAccount" -}}
{{- if .Values.serviceAccount.create }}
{{- default (include "zk-operator.fullname" .) .Values.serviceAccount.name }}
{{- else }}
{{- default "default" .Values.serviceAccount.name }}
{{- end }}
{{- end }}

{{/* Takes the root, and values with `registry` and `repository`. */}}
{{- define "zk-operator.repository" -}}
{{- $registry := .root.Values.imageRegistry | default .image.registry | default "" }}
{{- printf "%s/%s" (trimSuffix "/" $registry) .image.repository | trimPrefix "/" }}
{{- end }}

{{- define "zk-operator.serverImage" -}}
{{- $image := .Values.serverImage }}
{{- /* The tag of a build can differ from the version that its operator knows. */}}
{{- $own := ternary .Chart.AppVersion "" (empty (or .Values.image.tag .Values.image.digest)) }}
{{- include "zk-operator.repository" (dict "root" . "image" $image) }}{{ with $image.tag | default $own }}:{{ . }}{{ end }}
{{- end }}

{{- define "zk-operator.image" -}}
{{- $image := include "zk-operator.repository" (dict "root" . "image" .Values.image) }}
{{- if .Values.image.digest }}
{{- printf "%s@%s" $image .Values.image.digest }}
{{- else }}
{{- printf "%s:%s" $image (default .Chart.AppVersion .Values.image.tag) }}
{{- end }}
{{- end }}

{{/* What the operator may do in the namespaces it looks after. Its lease is in one of its own, with a Role of its own. */}}
{{- define "zk-operator.rules" -}}
{{- $rules := list }}
{{- range (.Files.Get "files/rbac.yaml" | fromYaml).rules }}
{{- $isClusterScoped := has (first .resources) (list "nodes" "persistentvolumes" "storageclasses") }}
{{- if not (or (has "leases" .resources) (and $isClusterScoped $.Values.watchNamespaces)) }}
{{- $rules = append $rules . }}
{{- end }}
{{- end }}
{{- toYaml $rules }}
{{- end }}

{{- /*
Kubernetes leaves a pod on a lost node for five minutes. The lease makes it safe to start the next operator sooner.
A toleration of the user for the same taint, or for all taints, comes first.
*/}}
{{- define "zk-operator.tolerations" -}}
{{- $tolerations := .Values.tolerations | default list }}
{{- if .Values.leaderElection.enabled }}
{{- $keys := list }}
{{- range $tolerations }}
{{- if has (.effect | default "") (list "" "NoExecute") }}
{{- $keys = append $keys (.key | default "") }}
{{- end }}
{{- end }}
{{- range list "node.kubernetes.io/unreachable" "node.kubernetes.io/not-ready" }}
{{- if not (or (has . $keys) (has "" $keys)) }}
{{- $tolerations = append $tolerations (dict "key" . "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 15) }}
{{- end }}
{{- end }}
{{- end }}
{{- toYaml $tolerations }}
{{- end }}
