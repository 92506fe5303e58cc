# What every release writes for tests/node/formats_test.go: each kind of resource, with all that it can have.
namespaces:
  - name: shop
    tags: [eu]
services:
  - name: echo
    urls: [http://localhost:8081, http://localhost:8082]
    retries: 2
    retryTimeout: 5ms
    connectTimeout: 1s
    requestTimeout: 2s
    hideDGateHeaders: true
    disableQueryParams: true
    tags: [a, b]
  - name: balanced
    namespace: shop
    urls: [https://localhost:8443]
    tlsSkipVerify: true
    http2Only: true
    proxy:
      load_balancing: {selection_policy: {policy: first}}
modules:
  - name: hello
    payloadFile: hello.ts
  - name: plain
    namespace: shop
    moduleType: javascript
    payloadFile: plain.js
routes:
  - name: hello
    paths: ["/hello", "/hello/{name:[a-z]+}", "/über/*"]
    methods: [GET, POST]
    modules: [hello]
  - name: shop
    namespace: shop
    paths: [/*]
    methods: ["*"]
    service: balanced
    modules: [plain]
    preserveHost: true
    stripPath: true
    tags: [x]
domains:
  - name: shop
    namespace: shop
    patterns: [shop.test, "*.shop.test", "/^[a-z]+[.]example$/"]
    priority: 7
    tls: "off"
collections:
  - name: people
    schema: {type: object, required: [name]}
    visibility: public
  - name: notes
    namespace: shop
documents:
  - id: ada
    collection: people
    data: {name: Ada, "née": "Byron", born: 1815, scores: [1.5, 2e3, -0], path: "a/b\\c"}
  - id: "with space/and slash"
    collection: notes
    namespace: shop
    data: ["\u2028", null, true]
secrets:
  - name: greeting
    data: open-sesame
    tags: [s]
