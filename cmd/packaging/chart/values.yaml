# Three nodes tolerate one failure, five tolerate two. Before you lower this, run RAFT.LEAVE for
# each pod that will go.
replicas: 3

image:
  # Push the image to your registry, and name it here.
  repository: raftkv
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# An existing secret that holds the client password.
password:
  secretName: raftkv-password
  key: password

# With a secret, all ports speak TLS. The keys are those of cert-manager. The certificate must be
# valid for servers and clients, and for RELEASE-nodes.NAMESPACE.svc.DOMAIN, the same with "*." in
# front, and the names that clients use. For the files of raftkv certs, set certKey to
# $(POD_NAME).crt and keyKey to $(POD_NAME).key.
tls:
  secretName: ""
  caKey: ca.crt
  certKey: tls.crt
  keyKey: tls.key

# More settings, named like the flags: raftkv help configuration.
settings:
  # Every node accepts every command, so clients need only the service's name.
  follower-mode: forward
  # maxmemory: 1gb

# More variables for the container, such as keys for backups from a secret.
env: []

storage:
  size: 10Gi
  # The default is the cluster's. Each write waits for this disk.
  className: ""

# A node uses up to 2.5 times its maxmemory.
resources:
  requests:
    cpu: 100m
    memory: 256Mi

# required puts each pod on its own machine. With preferred, pods share machines if there are
# too few, and the loss of one machine may then stop the cluster.
antiAffinity: required

# How long a terminating pod keeps running while the cluster would have no quorum without it.
safeToStopWaitSeconds: 600

# Lets only the nodes reach the Raft port. Without TLS nothing else protects it.
networkPolicy: true

clusterDomain: cluster.local
nodeSelector: {}
tolerations: []
podAnnotations: {}
