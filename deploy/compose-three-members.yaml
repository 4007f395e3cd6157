# Three members of one store, on the ports 4001 to 4003 of 127.0.0.1, with their status pages on 9091 to 9093.
# The store survives the loss of any one:
#
#   openssl rand -hex 32 >deploy/members.secret
#   chmod 644 deploy/members.secret && chmod 700 deploy    # the containers run as another user
#   docker compose --file deploy/compose-three-members.yaml up --detach
x-member: &member
  image: localhost/aryavarth/kvs-server:0.10.0
  environment:
    # Only this machine and the containers of this file can connect. Set a token before you publish a port elsewhere.
    KVS_ALLOW_UNAUTHENTICATED: "true"
    # Each member finds itself in this list by its host name.
    KVS_REPLICATION_MEMBERS: kvs-1:5000,kvs-2:5000,kvs-3:5000
    KVS_REPLICATION_SECRET_FILE: /run/secrets/members
  secrets: [members]
  restart: unless-stopped
  stop_grace_period: 20s
  healthcheck: {test: [CMD, kvs-client, status], interval: 5s}

services:
  # Only one service builds the image, because Docker can refuse several builds of one tag.
  kvs-1:
    <<: *member
    build: ..
    hostname: kvs-1
    command: [--admin-addr, "0.0.0.0:9091"]
    ports: ["127.0.0.1:4001:4000", "127.0.0.1:9091:9091"]
    volumes: ["data-1:/data"]
  kvs-2:
    <<: *member
    pull_policy: never
    depends_on: [kvs-1]
    hostname: kvs-2
    command: [--admin-addr, "0.0.0.0:9092"]
    ports: ["127.0.0.1:4002:4000", "127.0.0.1:9092:9092"]
    volumes: ["data-2:/data"]
  kvs-3:
    <<: *member
    pull_policy: never
    depends_on: [kvs-1]
    hostname: kvs-3
    command: [--admin-addr, "0.0.0.0:9093"]
    ports: ["127.0.0.1:4003:4000", "127.0.0.1:9093:9093"]
    volumes: ["data-3:/data"]

secrets:
  members: {file: members.secret}

volumes:
  data-1:
  data-2:
  data-3:
