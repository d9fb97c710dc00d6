{{- $monitor := .Values.metrics.serviceMonitor }}
{{- if $monitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "raftkv.labels" . | fromYaml | merge (dict) $monitor.labels | toYaml | nindent 4 }}
spec:
  selector: {{- include "raftkv.allGroups" . | nindent 4 }}
  endpoints:
    # Only the headless service has this port. It lists unready pods, which matter most.
    - port: metrics
      interval: {{ $monitor.interval }}
      basicAuth:
        {{- with $monitor.secretName }}
        username: {name: {{ quote . }}, key: username}
        password: {name: {{ quote . }}, key: password}
        {{- else }}
        username: {name: {{ .Release.Name }}-metrics, key: username}
        password: {name: {{ quote .Values.password.secretName }}, key: {{ quote .Values.password.key }}}
        {{- end }}
      {{- if .Values.tls.secretName }}
      scheme: https
      tlsConfig:
        ca:
          secret: {name: {{ quote .Values.tls.secretName }}, key: {{ quote .Values.tls.caKey }}}
        serverName: {{ $monitor.serverName | default (include "raftkv.nodes" .) | quote }}
      {{- end }}
      relabelings:
        - {action: replace, targetLabel: raftkv_cluster, replacement: {{ include "raftkv.cluster" . | quote }}}
        # The pod's name is the node's ID and, unlike its address, survives a restart.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- if not $monitor.secretName }}
---
# A ServiceMonitor can take the user name only from a secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-metrics
  labels: {{- include "raftkv.labels" . | nindent 4 }}
stringData:
  username: default
{{- end }}
{{- end }}
