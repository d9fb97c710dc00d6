{{ include "raftkv.eachGroup" (list . "raftkv.statefulSet") }}

{{- define "raftkv.statefulSet" -}}
{{- /* The API server's refusal would not name the value, and would come after Helm has changed other objects. */}}
{{- $size := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "raftkv.name" .) | dig "metadata" "annotations" "raftkv/storage-size" .Values.storage.size }}
{{- if ne $size .Values.storage.size }}
  {{- fail (printf "storage.size is %s, and Kubernetes cannot change it in an existing StatefulSet: follow \"Grow the volumes\" in raftkv help kubernetes" $size) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "raftkv.name" . }}
  labels: {{- include "raftkv.labels" . | nindent 4 }}
  annotations: {raftkv/storage-size: {{ quote .Values.storage.size }}}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ include "raftkv.name" . }}-nodes
  # One pod alone has no majority, and would never let the second one start.
  podManagementPolicy: Parallel
  # Pods are replaced one at a time, each after the previous pod is ready.
  updateStrategy:
    type: RollingUpdate
    # Without this, a pod that is deleted during a stalled update would return with the old values.
    rollingUpdate: {partition: 0}
  selector:
    matchLabels: {{- include "raftkv.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "raftkv.labels" . | nindent 8 }}
        app.kubernetes.io/part-of: raftkv
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "raftkv.pod" . | trim | nindent 6 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.storage.size }}
{{- end }}
