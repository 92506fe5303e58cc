# With hello.yaml, these routes produce every metric that the dashboard shows.
services:
  - { name: shop, urls: ["http://10.1.0.1:9000"] }
routes:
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
