# What releases write in addition to policies.yaml, from format 3 on.
namespaces:
  - {name: strict, errors: json} # with strictPaths up to format 12
services:
  - name: resilient
    urls: [http://localhost:8081]
    retryOn: [429, 503]
    totalTimeout: 90s
    credential: {secret: signing, header: X-Api-Key}
modules:
  - {name: model, payloadFile: model.ts}
  - {name: daily, payloadFile: whoami.ts, schedule: "@every 3650d"}
routes:
  - {name: hosted, hosts: [hosted.test], paths: ["/hosted/{id}"], methods: [GET], when: "query({'a': 'b'})", rewrite: "/v2/{id}", service: resilient}
  - name: either
    paths: [/either]
    methods: [GET]
    modules: [whoami]
    use: [{auth: {any: [{key-auth: {}}, {jwt: {secret: signing, audience: shop, claims: {role: [admin, owner]}}}]}}]
  - name: calendar
    paths: [/calendar]
    methods: [GET]
    modules: [whoami]
    use:
      - key-auth: {}
      - rate-limit: {name: daily, limit: 6, window: day, timezone: Pacific/Honolulu}
      - rate-limit: {name: weekly, limit: 50, window: week}
      - rate-limit: {name: monthly, limit: 100, window: month, timezone: Europe/Berlin, plans: {gold: 200}}
  - name: chat
    paths: [/v1/chat/completions]
    methods: [POST]
    modules: [model]
    use:
      - key-auth: {}
      - rate-limit: {name: budget, limit: 1000, window: month, count: tokens}
      - llm: {}
