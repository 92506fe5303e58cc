# Only the test's own address may use this route.
routes:
  - name: address
    paths: [/address]
    methods: [GET]
    modules: [hello]
    use:
      - ip: { allow: [10.1.0.1] }
