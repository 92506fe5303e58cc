project: merge
edition: 2027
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
