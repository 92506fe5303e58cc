project: merge
modules:
  - name: overview
    payloadFile: overview.ts
routes:
  - name: overview
    paths: ["/overview/{user}"]
    methods: [GET]
    modules: [overview]
