{{- $pods := .Values.maintenance | default list }}
{{- $tools := printf "%s-tools" .Release.Name }}
{{- $known := include "raftkv.eachGroup" (list . "raftkv.podNames") | replace "\n---\n" "" | splitList " " | compact }}
{{- range without $pods $tools }}
  {{- if not (has . $known) }}
    {{- fail (printf "maintenance: %s is not a pod of this release; choose from %s and %s" . (join ", " $known) $tools) }}
  {{- end }}
{{- end }}
{{- with without $pods $tools }}
# A container reads this when it starts. As part of the pods' template, the list would cause a rolling update, which
# stalls at the first pod that is not ready.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $.Release.Name }}-maintenance
  labels: {{- include "raftkv.labels" $ | nindent 4 }}
data:
  pods: {{ join "," . | quote }}
{{- end }}
{{- if has $tools $pods }}
{{- $selector := dict "app.kubernetes.io/name" "raftkv-tools" "app.kubernetes.io/instance" .Release.Name }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $tools }}
  labels: {{- toYaml $selector | nindent 4 }}
spec:
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml $selector | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "raftkv.pod" (dict "Values" .Values "Release" .Release "Chart" .Chart "tools" true) | trim | nindent 6 }}
{{- end }}

{{- define "raftkv.podNames" -}}
{{- range until (int .Values.replicas) }}{{ include "raftkv.name" $ }}-{{ . }} {{ end }}
{{- end }}
