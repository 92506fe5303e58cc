project: hono
namespaces:
  - { name: default, denyByDefault: true, strictPaths: true, strictGuards: true, preserveHost: true, errors: json }
modules:
  - name: app
    payloadFile: app.ts
routes:
  - name: app
    paths: [/*]
    methods: ["*"]
    use:
      - module: app
    public: true
