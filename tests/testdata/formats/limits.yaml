# What releases write in addition to declared.yaml, from format 8 on.
project: limits
modules:
  - {name: traced, payloadFile: traced.ts}
services:
  - {name: gone, urls: ["unix:/nonexistent/fixture.sock"]}
routes:
  - {name: app, paths: [/app/*], service: echo, stripPath: true, forwardPrefix: true, foreignRedirects: true}
  - name: localized
    paths: [/localized/*]
    use:
      - {module: traced, guard: never}
      - concurrency: {limit: 2}
      - caddy: uri path_regexp ^/localized/[a-z]{2}/ /
      - caddy: respond "the path is {path}"
  - name: fair
    paths: [/fair]
    service: gone
    use:
      - rate-limit: {limit: 1, window: month, by: all, skip_gateway_errors: true}
  - name: tiered
    paths: [/tiered/chat/completions]
    methods: [POST]
    modules: [model]
    use:
      - llm: {models: {large: [{price: {input: 1000, output: 10000, tiers: {flex: 0.5}}}]}}
