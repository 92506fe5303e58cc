project: worker
edition: 2027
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
