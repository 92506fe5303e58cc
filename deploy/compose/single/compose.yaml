# One DGate node on port 8080. See docs/production.md.
#
#   docker build -t dgate:build-1 ../../..
#   echo DGATE_IMAGE=dgate:build-1 > .env
#   docker compose up --detach --wait
#   export DGATE_ADMIN_API=http://localhost:8081
#   export DGATE_ADMIN_TOKEN=$(docker compose run --rm secrets cat /run/secrets/dgate/admin-token)
name: dgate

services:
  secrets:
    extends: { file: ../common.yaml, service: secrets }

  dgate:
    extends: { file: ../common.yaml, service: node }
    hostname: dgate
    depends_on:
      secrets: { condition: service_completed_successfully }
    volumes:
      - ./Caddyfile:/etc/caddy/Caddyfile:ro
      - data:/data
    ports:
      - "0.0.0.0:8080:8080" # only IPv4, because Docker would give IPv6 clients a private address
      - "127.0.0.1:8081:8081" # the admin API

volumes:
  secrets:
  data:
