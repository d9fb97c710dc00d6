{{- if .Values.networkPolicy }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "raftkv.labels" . | nindent 4 }}
spec:
  podSelector: {{- include "raftkv.allGroups" . | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 6379}, {port: 8080}, {port: 9121}]
    - ports: [{port: 8000}]
      from:
        - podSelector: {{- include "raftkv.allGroups" . | nindent 12 }}
        {{- with .Values.networkPolicyPeers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
