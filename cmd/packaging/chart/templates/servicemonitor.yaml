{{- $monitor := .Values.metrics.serviceMonitor }}
{{- if $monitor.enabled }}
{{- if or (not $monitor.secretName) (eq $monitor.secretName .Values.password.secretName) }}
  {{- fail "metrics.serviceMonitor.secretName must name a secret of its own with the keys username and password, so that Prometheus does not get the administrator's password. Create that user with ACL SETUSER prometheus on >PASSWORD +info; see raftkv help metrics" }}
{{- end }}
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
        username: {name: {{ quote $monitor.secretName }}, key: username}
        password: {name: {{ quote $monitor.secretName }}, key: password}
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
{{- end }}
