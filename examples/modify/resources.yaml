project: modify
edition: 2027
services:
  - name: shop
    urls: [http://localhost:8081]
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
