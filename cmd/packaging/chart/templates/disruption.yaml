{{ include "raftkv.eachGroup" (list . "raftkv.disruptionBudget") }}

{{- define "raftkv.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "raftkv.name" . }}
  labels: {{- include "raftkv.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  {{- if semverCompare ">=1.27-0" .Capabilities.KubeVersion.Version }}
  # Without a quorum no pod is ready, and the budget would block every drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels: {{- include "raftkv.selector" . | nindent 6 }}
{{- end }}
