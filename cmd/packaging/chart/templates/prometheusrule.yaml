{{- $values := .Values.metrics.prometheusRule }}
{{- if $values.enabled }}
{{- /* Without the narrower matcher, every release would alert on every cluster. */}}
{{- $matcher := printf "raftkv_cluster=%q" (include "raftkv.cluster" .) }}
{{- $file := .Files.Get "monitoring/raftkv-alerts.yaml" | replace `raftkv_cluster!=""` $matcher | fromYaml }}
{{- $unknown := $values.without }}
{{- range $group := $file.groups }}
  {{- $rules := list }}
  {{- range $group.rules }}
    {{- if .alert }}
      {{- /* Alertmanager routes by namespace, which the rules aggregate away. */}}
      {{- $_ := set .labels "namespace" $.Release.Namespace }}
      {{- $unknown = without $unknown .alert }}
    {{- end }}
    {{- if not (has .alert $values.without) }}
      {{- $rules = append $rules . }}
    {{- end }}
  {{- end }}
  {{- $_ := set $group "rules" $rules }}
{{- end }}
{{- with $unknown }}
  {{- fail (printf "metrics.prometheusRule.without: there is no alert %s" (first .)) }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "raftkv.labels" . | fromYaml | merge (dict) $values.labels | toYaml | nindent 4 }}
spec: {{- toYaml $file | nindent 2 }}
{{- end }}
