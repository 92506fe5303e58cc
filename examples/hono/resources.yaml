project: hono
edition: 2027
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
