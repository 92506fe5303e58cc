project: merge
namespaces:
  - { name: default, denyByDefault: true, strictPaths: true, strictGuards: true, preserveHost: true, errors: json }
modules:
  - name: overview
    payloadFile: overview.ts
routes:
  - name: overview
    paths: ["/overview/{user}"]
    methods: [GET]
    use:
      - module: overview
    public: true
