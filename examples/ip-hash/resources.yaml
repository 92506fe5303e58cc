project: ip-hash
namespaces:
  - { name: default, denyByDefault: true, strictPaths: true, strictGuards: true, preserveHost: true, errors: json }
services:
  - name: colours
    urls: [http://localhost:8081, http://localhost:8082]
    requestTimeout: 15m
    retries: 1
modules:
  - name: ip-hash
    payloadFile: ip-hash.ts
routes:
  - name: colours
    paths: [/*]
    methods: [GET]
    service: colours
    use:
      - module: ip-hash
    public: true
