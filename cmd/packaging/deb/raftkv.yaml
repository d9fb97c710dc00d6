# Settings that are the same on all machines of a cluster. After a change: systemctl restart raftkv
# "raftkv help configuration" lists all settings, and "raftkv help install" explains how to add machines.

# This machine's name and addresses. A setting may be in only one of the two files.
include: node.yaml

data-dir: /var/lib/raftkv/data

# The Raft addresses of all nodes, this one included.
#join: 10.0.0.1:8000,10.0.0.2:8000,10.0.0.3:8000

# The clients' password. Without one, the node listens only on this machine.
#requirepass: change-me

# Nodes on several machines need certificates, which "raftkv certs" makes. The group raftkv must be
# able to read them.
#tls-ca-cert-file: /etc/raftkv/ca.crt
#tls-cert-file: /etc/raftkv/node.crt
#tls-key-file: /etc/raftkv/node.key

# Or run without TLS. Then only requirepass keeps others from joining the cluster.
#insecure-raft: yes

# With forward, every node acts as a standalone Redis. Otherwise followers answer MOVED.
#follower-mode: forward

# The limit for keys and values. 65% of a dedicated machine's memory is safe, from 2 GiB up.
#maxmemory: 1gb

# Backups on a schedule. The service may write to this directory.
#backup-to: /var/backups/raftkv
