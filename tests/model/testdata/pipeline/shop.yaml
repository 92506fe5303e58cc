# The project that playCLI applies. This file is in both of its commits, live.yaml and next.yaml in one each.
project: shop
namespaces:
  - {name: shop, denyByDefault: true, errors: json}
domains:
  - {name: shop, patterns: ["*"], tls: "off"}
secrets:
  - {name: tokens, data: "{env.TOKEN_SECRET}"}
modules:
  - {name: paging, payloadFile: paging.ts}
  - {name: model, payloadFile: model.ts}
services:
  - {name: catalog, urls: ["http://catalog.test:8080"]}
  - {name: orders, urls: ["http://orders.test/{env.STAGE}"], requestTimeout: "{env.TIMEOUT}"}
consumers:
  - {name: ada, plan: gold, data: {stage: "{env.STAGE}"}}
keys:
  - {name: ada, consumer: ada, value: "{env.ADA_KEY}"}
routes:
  - {name: catalog, paths: [/catalog/*], service: catalog, use: [key-auth: {}, module: paging]}
  - name: admin
    paths: [/admin/*]
    service: orders
    use:
      - cors: {origins: ["{env.ORIGIN}"]}
      - ip: {allow: ["{env.OFFICE}"]}
  - name: reports
    paths: [/reports/*]
    service: orders
    use:
      - {jwt: {secret: tokens}, when: "method('POST')"}
  - name: embeddings
    paths: [/v1/embeddings]
    use:
      - key-auth: {}
      - rate-limit: {name: requests, limit: "{env.REQUESTS}", window: month, plans: {gold: 500}}
      - rate-limit: {name: tokens, limit: 10000, window: month, count: tokens}
      - llm: {}
      - module: model
