project: go-policy
edition: 2027
services:
  - name: files
    urls: [http://localhost:8081]
    identityHeaders: { X-User: sub } # the user that signed-url identifies
secrets:
  - name: link-key
    data: "{env.LINK_KEY}"
routes:
  - name: downloads
    paths: [/files/*]
    methods: [GET]
    service: files
    use:
      - signed-url: { secret: link-key }
      - rate-limit: { limit: 100, window: 1m } # for each user that signed-url identifies
