# What releases write in addition to deny.yaml, from format 5 on.
project: fixture
namespaces:
  - {name: hosting, preserveHost: true}
services:
  - {name: identified, urls: [http://localhost:8081], preserveHost: false, identityHeaders: {X-User: sub}}
modules:
  - {name: login, payloadFile: login.ts, limits: {cpu: 1s}}
routes:
  - {name: prefixed, paths: [/prefixed/*], methods: [GET], service: identified, stripPath: true, forwardPrefix: true}
  - name: login
    paths: [/login]
    methods: [GET]
    modules: [whoami]
    use: [{authenticate: {module: login, claims: {role: staff}, headers: {X-User: sub}}}]
  - name: trusting
    paths: [/trusting]
    methods: [GET]
    modules: [whoami]
    use: [{jwt: {secret: signing, audience: shop, trust_unverified_email: true}}]
  - name: hinting
    paths: [/hinting/*]
    methods: [GET]
    modules: [whoami]
    use:
      - oidc:
          issuer: https://localhost:8443
          client_id: shop
          secret: signing
          callback: /hinting/callback
          params: {max_age: "600"}
          hints: max_age
