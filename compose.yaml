# One server on 127.0.0.1:4000, with its status page at http://127.0.0.1:9090.
# `docker compose up` builds the image if it is missing.
services:
  kvs:
    image: localhost/aryavarth/kvs-server:0.10.0
    build: .
    environment:
      # Only this machine and the containers of this file can connect. Set a token before you publish the port elsewhere.
      KVS_ALLOW_UNAUTHENTICATED: "true"
    ports: ["127.0.0.1:4000:4000", "127.0.0.1:9090:9090"]
    volumes: ["data:/data"]
    restart: unless-stopped
    # The server waits up to 15 s for pending requests.
    stop_grace_period: 20s
    healthcheck: {test: [CMD, kvs-client, status], interval: 5s}

volumes:
  data:
