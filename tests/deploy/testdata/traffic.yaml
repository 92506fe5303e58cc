# With hello.yaml, these routes produce every metric that the dashboard shows.
secrets:
  - { name: login, data: the client secret }
services:
  - { name: shop, urls: ["http://10.1.0.1:9000"] }
modules:
  - { name: hoard, payloadFile: hoard.js }
  - { name: export, payloadFile: export.js, schedule: "@every 5s" }
routes:
  - { name: hoard, paths: [/hoard], methods: [GET], modules: [hoard], public: true }
  - name: shop
    paths: [/shop]
    methods: [GET]
    service: shop
    use:
      - cache: { ttl: 1s }
  - name: limited
    paths: [/limited]
    methods: [GET]
    service: shop
    use:
      - rate-limit: { limit: 1, window: 1h, by: all }
  - name: login
    paths: [/login]
    methods: [GET]
    service: shop
    use:
      # Nothing listens at the pod's port 1, so the identity provider fails.
      - oidc: { issuer: "https://127.0.0.1:1", client_id: shop, secret: login }
  # The upstream responds with 429 to this path.
  - { name: throttled, paths: [/v1/completions], methods: [POST], service: shop, public: true, use: [llm: {}] }
  - name: spent
    paths: [/v1/embeddings]
    methods: [POST]
    service: shop
    use:
      - rate-limit: { limit: 1, window: 24h, count: tokens, by: all }
      - llm: {}
