# Three nodes tolerate one failure, five tolerate two. Before you lower this, run
# raftkv members remove for each pod that will go.
replicas: 3

# Several groups, named home, g2, g3 and so on, share the slots; each has that many replicas. See
# raftkv help sharding. They need settings.cross-slot: refuse or split. A TLS certificate must also
# cover RELEASE-g2-nodes and so on.
# Before you lower this, let raftkv group remove finish for each group that will go. Delete its
# volumes afterwards.
groups: 1

# What port 6379 serves; this sets follower-mode. With plain, every pod serves all keys to any Redis
# client, which with several groups needs cluster version 14. With cluster, pods reply MOVED.
# If this is empty, helm upgrade keeps what the running pods serve when there are several groups.
# helm install and helm template see no pods, and then choose cluster unless cross-slot is split.
clients: ""

# Pods that do not start their node, such as [kv-0, kv-1], so that you can run raftkv recover or
# raftkv restore in them. A pod enters or leaves maintenance when it restarts. The name RELEASE-tools
# adds a pod without data, for tools that need memory. See raftkv help kubernetes.
maintenance: []

image:
  # A chart from a registry names the image in that registry. Otherwise push the image to yours, and
  # name it here.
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
# $(POD_NAME).crt and keyKey to $(POD_NAME).key; its --host takes each pod's name instead of "*".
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

# With an existing secret that holds a file from raftkv keygen, data is encrypted at rest. See
# raftkv help encryption.
encryption:
  secretName: ""
  key: keys

# For settings.backup-to: s3://BUCKET/PATH. See raftkv help backup.
s3:
  # Required, even on AWS, where it is https://s3.REGION.amazonaws.com.
  endpoint: ""
  region: ""
  # static, web-identity, container (EKS Pod Identity) or instance.
  credentials: static
  # For static: an existing secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  secretName: ""
  # On AWS, https://sts.REGION.amazonaws.com for web-identity, and http://169.254.169.254 for instance.
  credentialsEndpoint: ""
  # For web-identity. With either value, the chart mounts a token of the service account, by default
  # for the audience sts.amazonaws.com. Leave both empty if an annotation of the account does that.
  roleArn: ""
  tokenAudience: ""

serviceAccount:
  create: false
  # The default is the release's name with create, and otherwise the namespace's default account.
  name: ""
  annotations: {}
  # Mounts a token for the Kubernetes API. Neither the node nor any source of S3 credentials needs it.
  automountToken: false

# More variables for the container.
env: []

# The ID of the node's user and group, which own the volumes. With "assigned", the chart names no
# IDs and leaves them to the platform, as OpenShift's default policy requires.
userID: 65532

# More volumes, such as one for settings.backup-to. They must be writable for userID.
extraVolumes: []
extraVolumeMounts: []

storage:
  # To change this later, follow "Grow the volumes" in raftkv help kubernetes.
  size: 10Gi
  # The default is the cluster's. Each write waits for this disk.
  className: ""

# Set limits.memory, and maxmemory to 70% of it. Below 1Gi, subtract 128Mi and take 80%.
resources:
  requests:
    cpu: 100m
    memory: 256Mi

# required puts each pod on its own machine. With preferred, pods share machines if there are
# too few, and the loss of one machine may then stop the cluster.
antiAffinity: required

# preferred spreads each group over zones where it can, and also works without zone labels.
# required needs three zones, and leaves a pod pending rather than crowd one. none leaves it to
# Kubernetes. A pod with a zonal volume stays in its zone, so choose before you install.
zoneSpread: preferred

# Without a labelSelector, a constraint counts the pods of the same group. A constraint for zones
# replaces that of zoneSpread.
topologySpreadConstraints: []
# The rule of antiAffinity is added to this.
affinity: {}
priorityClassName: ""

# Makes this release's pods learners of a cluster in another region. It lists the Raft addresses of
# each group's voters. Pods are named after the release, so its name must differ from the other's.
learnersOf: {}
  # home: [east-0.east.example.com:8000, east-1.east.example.com:8000, east-2.east.example.com:8000]

# Pods tell peers and clients to reach them at POD.DOMAIN instead of their name in this Kubernetes
# cluster. You provide the DNS records, and a TLS certificate must also cover them.
advertiseDomain: ""
# For the headless services, for example to have ExternalDNS publish those records.
headlessAnnotations: {}

# How long a terminating pod keeps running while the cluster would have no quorum without it.
safeToStopWaitSeconds: 600

# Lets only the nodes reach the Raft port. The password protects it too.
networkPolicy: true
# Others who may reach it, such as the nodes in another region: [{ipBlock: {cidr: 10.2.0.0/16}}]
networkPolicyPeers: []

# Every pod serves /metrics on port 9121, which needs a password but no client certificate.
metrics:
  # For the Prometheus Operator. The labels must match the selectors of your Prometheus.
  serviceMonitor:
    enabled: false
    labels: {}
    interval: 30s
    # Required: an existing secret with the keys username and password, other than the secret with
    # the client password. Create that user with ACL SETUSER prometheus on >PASSWORD +info.
    secretName: ""
    # With TLS, a name in every pod's certificate. The default is RELEASE-nodes.NAMESPACE.svc.DOMAIN.
    serverName: ""
  # The alerts for this release. They need the label raftkv_cluster="NAMESPACE/RELEASE", which the
  # ServiceMonitor adds.
  prometheusRule:
    enabled: false
    labels: {}
    # Names of alerts to leave out, such as RaftKVDiskSlow.
    without: []
  # A ConfigMap for Grafana's sidecar. The dashboard shows all clusters, so enable it in one release.
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"

clusterDomain: cluster.local
nodeSelector: {}
tolerations: []
podAnnotations: {}
