{{- /* Renders a template once for each group. Its context gets .group, which is empty for the home group. */}}
{{- define "raftkv.eachGroup" -}}
{{- $root := first . }}
{{- range $i := until (int ($root.Values.groups | default 1)) }}
{{- if $i }}
---
{{ end }}
{{- $group := eq $i 0 | ternary "" (printf "g%d" (add1 $i)) }}
{{- include (last $) (dict "Values" $root.Values "Release" $root.Release "Chart" $root.Chart "Capabilities" $root.Capabilities "group" $group) }}
{{- end }}
{{- end }}

{{- define "raftkv.name" -}}
{{ .Release.Name }}{{ with .group }}-{{ . }}{{ end }}
{{- end }}

{{- define "raftkv.nodes" -}}
{{ include "raftkv.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- /* The selector of the home group's StatefulSet is immutable, so the other groups need another name. */}}
{{- define "raftkv.selector" -}}
app.kubernetes.io/name: raftkv{{ if .group }}-group{{ end }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- with .group }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- end }}

{{- define "raftkv.allGroups" -}}
{{- if gt (int .Values.groups) 1 -}}
matchExpressions:
  - {key: app.kubernetes.io/name, operator: In, values: [raftkv, raftkv-group]}
  - {key: app.kubernetes.io/instance, operator: In, values: [{{ .Release.Name | quote }}]}
{{- else -}}
matchLabels: {{- include "raftkv.selector" . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "raftkv.labels" -}}
{{ include "raftkv.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- /* Empty for the namespace's default account. */}}
{{- define "raftkv.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ .name | default (empty .create | ternary "" $.Release.Name) }}{{ end }}
{{- end }}

{{- /* The value of the label raftkv_cluster in Prometheus. */}}
{{- define "raftkv.cluster" -}}
{{ .Release.Namespace }}/{{ .Release.Name }}
{{- end }}
