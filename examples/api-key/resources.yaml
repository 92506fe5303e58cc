project: api-key
edition: 2027
services:
  - name: reports
    urls: [http://localhost:8081]
secrets:
  - name: api-key
    data: "{env.API_KEY}"
modules:
  - name: api-key
    payloadFile: api-key.ts
routes:
  - name: reports
    paths: [/reports/*]
    methods: [GET]
    service: reports
    use:
      - { module: api-key, guard: true } # it decides who may use the route
