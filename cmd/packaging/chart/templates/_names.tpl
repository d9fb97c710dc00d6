{{- define "raftkv.nodes" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "raftkv.selector" -}}
app.kubernetes.io/name: raftkv
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "raftkv.labels" -}}
{{ include "raftkv.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- /* The value of the label raftkv_cluster in Prometheus. */}}
{{- define "raftkv.cluster" -}}
{{ .Release.Namespace }}/{{ .Release.Name }}
{{- end }}
