routes:
  - name: private
    paths: [/private]
    use:
      - ip: { allow: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16] }
      - caddy: respond private
  - name: outsider
    paths: [/outsider]
    use:
      - ip: { allow: [203.0.113.2] }
      - caddy: respond outsider
