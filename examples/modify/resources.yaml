project: modify
namespaces:
  - { name: default, denyByDefault: true, strictPaths: true, strictGuards: true, preserveHost: true, errors: json }
services:
  - name: shop
    urls: [http://localhost:8081]
    requestTimeout: 15m
    retries: 1
modules:
  - name: tenant
    payloadFile: tenant.ts
routes:
  - name: shop
    paths: ["/{tenant}/*"]
    methods: [GET]
    service: shop
    use:
      - module: tenant
    public: true
