project: error-page
edition: 2027
services:
  - name: shop
    urls: [http://localhost:8081]
    retries: 0
modules:
  - name: sorry
    payloadFile: sorry.ts
routes:
  - name: shop
    paths: [/*]
    methods: [GET]
    service: shop
    use:
      - module: sorry
    public: true
