project: worker
namespaces:
  - { name: default, denyByDefault: true, strictPaths: true, strictGuards: true, preserveHost: true, errors: json }
modules:
  - name: worker
    payloadFile: worker.ts
routes:
  - name: worker
    paths: [/*]
    methods: ["*"]
    use:
      - module: worker
    public: true
