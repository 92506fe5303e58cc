project: error-page
namespaces:
  - { name: default, denyByDefault: true, strictPaths: true, strictGuards: true, preserveHost: true, errors: json }
services:
  - name: shop
    urls: [http://localhost:8081]
    requestTimeout: 15m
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
