project: ip-hash
edition: 2027
services:
  - name: colours
    urls: [http://localhost:8081, http://localhost:8082]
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
