project: hono
modules:
  - name: app
    payloadFile: app.ts
routes:
  - name: app
    paths: [/*]
    methods: ["*"]
    modules: [app]
