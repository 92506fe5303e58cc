# What releases write in addition to features.yaml, from format 4 on.
namespaces:
  - {name: closed, denyByDefault: true}
services:
  - {name: literal, urls: [http://localhost:8081], literalPaths: true}
modules:
  - {name: door, namespace: closed, payloadFile: door.ts}
  - {name: inside, namespace: closed, payloadFile: whoami.ts}
routes:
  - {name: open, namespace: closed, paths: [/closed/open], methods: [GET], public: true, use: [{caddy: respond open}]}
  - name: door
    namespace: closed
    paths: [/closed/door]
    methods: [GET]
    modules: [inside]
    use: [{module: door, guard: true, when: "query({'guard': 'on'})"}]
  - {name: literal, paths: [/literal/*], methods: [GET], service: literal, use: [{caddy: respond literal}]}
  - {name: repeated, paths: [/repeated/*], methods: [GET], when: "path_regexp('/a{2}$')", modules: [whoami]}
  - name: reserved
    paths: [/reserved]
    methods: [GET]
    modules: [whoami]
    use: [{validate: {query: {properties: {v: {}}}, styles: {query.v: {allow_reserved: true}}}}]
  - name: scoped
    paths: [/mcp, /.well-known/oauth-protected-resource/mcp]
    methods: [GET]
    modules: [whoami]
    use: [{jwt: {issuer: "https://id.test", secret: signing, resource: "https://shop.test/mcp", scopes: [tools]}}]
  - name: responses
    paths: [/v1/responses/*]
    methods: [GET]
    modules: [whoami]
    use: [{key-auth: {}}, {llm: {allow_stored: true, stream_options: false}}]
