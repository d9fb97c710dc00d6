# Three nodes on one machine:
#
#     RAFTKV_PASSWORD=change-me docker compose up --wait
#
# Each node accepts every command, so a plain Redis client can use any of the ports 6379 to 6381.
name: raftkv

x-node: &node
  image: raftkv:latest
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Compose never restarts an unhealthy container, so this check can be stricter than the image's:
  # --wait returns when the cluster works.
  healthcheck:
    test: [CMD, /usr/bin/raftkv, health, --voter]
    interval: 2s
    timeout: 5s
    start_period: 10m

x-settings: &settings
  RAFTKV_JOIN: kv1:8000,kv2:8000,kv3:8000
  RAFTKV_REQUIREPASS: ${RAFTKV_PASSWORD:?choose a password for the clients}
  RAFTKV_FOLLOWER_MODE: forward
  RAFTKV_RAFT_ADDR: 0.0.0.0:8000
  # The Raft port has no certificates. It is not published, and a node needs the password to join.
  RAFTKV_INSECURE_RAFT: "yes"

services:
  kv1:
    <<: *node
    environment:
      <<: *settings
      RAFTKV_NODE_ID: kv1
      RAFTKV_RAFT_ADVERTISE: kv1:8000
      RAFTKV_RESP_ADVERTISE: kv1:6379
      RAFTKV_HTTP_ADVERTISE: kv1:8080
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:8080:8080"]
    volumes: ["kv1:/var/lib/raftkv"]
  kv2:
    <<: *node
    environment:
      <<: *settings
      RAFTKV_NODE_ID: kv2
      RAFTKV_RAFT_ADVERTISE: kv2:8000
      RAFTKV_RESP_ADVERTISE: kv2:6379
      RAFTKV_HTTP_ADVERTISE: kv2:8080
    ports: ["127.0.0.1:6380:6379", "127.0.0.1:8081:8080"]
    volumes: ["kv2:/var/lib/raftkv"]
  kv3:
    <<: *node
    environment:
      <<: *settings
      RAFTKV_NODE_ID: kv3
      RAFTKV_RAFT_ADVERTISE: kv3:8000
      RAFTKV_RESP_ADVERTISE: kv3:6379
      RAFTKV_HTTP_ADVERTISE: kv3:8080
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:8082:8080"]
    volumes: ["kv3:/var/lib/raftkv"]

volumes:
  kv1:
  kv2:
  kv3:
