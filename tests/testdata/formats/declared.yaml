# What releases write in addition to steps.yaml, from format 7 on.
project: declared
modules:
  - {name: standard, payloadFile: standard.ts, edition: 2027}
  - {name: page, payloadFile: page.ts}
routes:
  - {name: standard, paths: [/standard], use: [{module: standard}]}
  - {name: page, paths: [/page], use: [{module: page, servesRefused: true}, {key-auth: {}}, {caddy: respond inside}]}
  - {name: wiki, paths: [/wiki/*], service: echo, stripPath: true, forwardPrefix: true, ownRedirects: true, tags: [copied]}
  - name: shared
    paths: [/shared]
    use:
      - jwt: {secret: signing, audience: shop}
      - cache: {share_public: true}
      - caddy: |
          header Cache-Control "public, max-age=600"
          respond shared
  - name: unrevoked
    paths: [/unrevoked/*]
    modules: [whoami]
    use:
      - oidc:
          issuer: https://localhost:8443
          client_id: shop
          secret: signing
          callback: /unrevoked/callback
          skip_revocation: true
  - name: priced
    paths: [/priced/chat/completions]
    methods: [POST]
    modules: [model]
    use:
      - key-auth: {}
      - rate-limit: {name: spend, limit: 5, window: month, count: cost}
      - llm: {models: {large: [{price: {input: 1000, cached: 100, output: 10000}}]}}
consumers:
  - {name: payer}
keys:
  - {name: payer, consumer: payer, value: fixture-key-of-the-payer, literal: true}
tokens:
  - {name: signup, role: keys, value: fixture-token-that-manages-only-keys, literal: true}
