# For clients: the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "raftkv.labels" . | nindent 4 }}
spec:
  selector: {{- include "raftkv.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: http, port: 8080, targetPort: http}
{{- if gt (int .Values.groups) 1 }}
---
# The pods of all groups, which works while the home group is down: a second seed for cluster clients. The first
# service keeps to the home group, because a group that waits for admission is ready but has no slot map.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-groups
  labels: {{- include "raftkv.labels" . | nindent 4 }}
spec:
  selector:
    app.kubernetes.io/part-of: raftkv
    app.kubernetes.io/instance: {{ .Release.Name | quote }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
{{- end }}
---
{{ include "raftkv.eachGroup" (list . "raftkv.headlessService") }}

{{- define "raftkv.headlessService" -}}
# For the nodes and Prometheus. No pod is ready before it has found the others, so this lists all of them.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "raftkv.name" . }}-nodes
  labels: {{- include "raftkv.labels" . | nindent 4 }}
  {{- with .Values.headlessAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "raftkv.selector" . | nindent 4 }}
  ports:
    - {name: raft, port: 8000, targetPort: raft}
    - {name: metrics, port: 9121, targetPort: metrics}
{{- end }}
