{{- if .Values.metrics.dashboard.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-dashboard
  labels: {{- include "raftkv.labels" . | fromYaml | merge (dict) .Values.metrics.dashboard.labels | toYaml | nindent 4 }}
data: {{- (.Files.Glob "monitoring/raftkv-dashboard.json").AsConfig | nindent 2 }}
{{- end }}
