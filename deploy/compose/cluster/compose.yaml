# Three DGate nodes behind a load balancer on port 8080. See docs/production.md.
#
#   docker build -t dgate:build-1 ../../..
#   echo DGATE_IMAGE=dgate:build-1 > .env
#   docker compose up --detach --wait
#   export DGATE_ADMIN_API=http://localhost:8081
#   export DGATE_ADMIN_TOKEN=$(docker compose run --rm secrets cat /run/secrets/dgate/admin-token)
name: dgate-cluster

services:
  secrets:
    extends: { file: ../common.yaml, service: secrets }

  dgate1:
    extends: { file: ../common.yaml, service: node }
    hostname: dgate1
    depends_on:
      secrets: { condition: service_completed_successfully }
    volumes:
      - ./Caddyfile:/etc/caddy/Caddyfile:ro
      - data1:/data

  dgate2:
    extends: { file: ../common.yaml, service: node }
    hostname: dgate2
    depends_on:
      secrets: { condition: service_completed_successfully }
    volumes:
      - ./Caddyfile:/etc/caddy/Caddyfile:ro
      - data2:/data

  dgate3:
    extends: { file: ../common.yaml, service: node }
    hostname: dgate3
    depends_on:
      secrets: { condition: service_completed_successfully }
    volumes:
      - ./Caddyfile:/etc/caddy/Caddyfile:ro
      - data3:/data

  balancer:
    extends: { file: ../common.yaml, service: caddy }
    # Replacing the balancer closes its ports, so an upgrade of the nodes keeps it on the image that it has.
    image: ${DGATE_BALANCER_IMAGE:-${DGATE_IMAGE:-ghcr.io/dgate-io/caddy-dgate:latest}}
    volumes:
      - ./balancer.Caddyfile:/etc/caddy/Caddyfile:ro
    ports:
      - "0.0.0.0:8080:8080" # only IPv4, because Docker would give IPv6 clients a private address
      - "127.0.0.1:8081:8081" # the admin API

volumes:
  secrets:
  data1:
  data2:
  data3:
