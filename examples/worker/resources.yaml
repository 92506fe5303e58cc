project: worker
modules:
  - name: worker
    payloadFile: worker.ts
routes:
  - name: worker
    paths: [/*]
    methods: ["*"]
    modules: [worker]
