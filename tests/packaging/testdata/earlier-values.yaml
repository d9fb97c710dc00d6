# The defaults of the chart before it had zones, service accounts and learners.
replicas: 3
groups: 1
image:
  repository: raftkv
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []
password:
  secretName: raftkv-password
  key: password
tls:
  secretName: ""
  caKey: ca.crt
  certKey: tls.crt
  keyKey: tls.key
settings:
  follower-mode: forward
env: []
storage:
  size: 10Gi
  className: ""
resources:
  requests:
    cpu: 100m
    memory: 256Mi
antiAffinity: required
safeToStopWaitSeconds: 600
networkPolicy: true
metrics:
  serviceMonitor:
    enabled: false
    labels: {}
    interval: 30s
    secretName: ""
    serverName: ""
  prometheusRule:
    enabled: false
    labels: {}
    without: []
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"
clusterDomain: cluster.local
nodeSelector: {}
tolerations: []
podAnnotations: {}
