# The image's defaults: one node, whose ports are published on the same machine. Variables such as
# RAFTKV_NODE_ID override them. The node starts only with RAFTKV_REQUIREPASS, or RAFTKV_PROTECTED_MODE=no.
node-id: node1
data-dir: /var/lib/raftkv/data
resp-addr: 0.0.0.0:6379
resp-advertise: 127.0.0.1:6379
http-addr: 0.0.0.0:8080
http-advertise: 127.0.0.1:8080
# Someone who swapped this image in for Redis's has their volume here.
redis-volume: /data
