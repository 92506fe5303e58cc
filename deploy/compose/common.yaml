# The services that single/compose.yaml and cluster/compose.yaml extend.
services:
  # Generates the secrets on the first start, and keeps them in the volume "secrets".
  secrets:
    image: busybox:1.37
    user: "0:65532"
    read_only: true
    cap_drop: [ALL]
    network_mode: none
    volumes:
      - secrets:/run/secrets/dgate
    command:
      - sh
      - -euc
      - |
        cd /run/secrets/dgate
        umask 027
        for name in cluster-secret admin-token; do
          [ ! -s "$$name" ] || continue
          od -An -v -N32 -tx1 /dev/urandom | tr -d ' \n' >new
          sync
          mv new "$$name"
        done

  caddy:
    image: ${DGATE_IMAGE:-ghcr.io/dgate-io/caddy-dgate:latest}
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    ulimits:
      core: 0
    tmpfs: [/tmp]
    # shutdown_delay, grace_period, and time to close the store.
    stop_grace_period: 60s
    logging:
      driver: local # rotates the logs

  node:
    extends: caddy
    environment:
      # For docker compose exec … caddy dgate …
      DGATE_ADMIN_API: unix//tmp/admin.sock
    volumes:
      - secrets:/run/secrets/dgate:ro
    healthcheck:
      # /dgate/readyz: fails without a leader, so an upgrade stops at a node that cannot rejoin. The load balancer
      # has its own check, and keeps using such a node.
      test: [CMD, caddy, dgate, cluster, ready]
      interval: 10s
      start_period: 2m
