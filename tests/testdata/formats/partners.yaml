# What releases write in addition to limits.yaml, from format 9 on.
project: partners
namespaces:
  - {name: partners}
domains:
  - name: partners
    namespace: partners
    patterns: [partners.test]
    tls: "off"
    clientAuth: required
    clientCA: |
      -----BEGIN CERTIFICATE-----
      MIIBLjCB4aADAgECAhQQQOcyKB2iVdbfm7IuiF3ucnwbuDAFBgMrZXAwDDEKMAgG
      A1UEAwwBYTAgFw0yNzAxMDIxMjQ4MzZaGA8yMTI2MTIwOTEyNDgzNlowDDEKMAgG
      A1UEAwwBYTAqMAUGAytlcAMhAOuocXge6+3fPAFDynRxJ3w7AcF78J5LzKJNHY/Y
      OmbRo1MwUTAdBgNVHQ4EFgQUssfwYmBgnFjXPpan4lMhRkEv/+swHwYDVR0jBBgw
      FoAUssfwYmBgnFjXPpan4lMhRkEv/+swDwYDVR0TAQH/BAUwAwEB/zAFBgMrZXAD
      QQDEbChEbYQlGWqbGjl/0oHWnQ14QysPj4Fj/sngqVV7BgP8TUWHoKCBjujZYnyi
      u94vheDQqPPgDkW6Vvf0pZMH
      -----END CERTIFICATE-----
modules:
  - {name: quiet, payloadFile: quiet.ts}
services:
  - name: rpc
    urls: ["h2c://localhost:8081"]
    proxy: {health_checks: {active: {grpc: {}}}}
routes:
  - {name: orders, namespace: partners, paths: [/partners/orders], use: [{caddy: respond 200}]}
  - {name: socket, paths: [/socket], service: echo, use: [{websocket: {module: quiet}}]}
  - {name: rpc, paths: [/rpc/*], service: rpc, use: [{grpc-web: {}}]}
  - {name: expiring, paths: [/expiring], modules: [whoami], use: [{jwt: {secret: signing, audience: shop, close_on_expiry: true}}]}
  - name: portal
    paths: [/portal/*]
    modules: [whoami]
    use:
      - oidc:
          issuer: "https://localhost:8443"
          internal_url: "https://localhost:8444"
          client_id: portal
          secret: signing
          callback: /portal/callback
          logout: /portal/logout
          cookie_domain: shop.test
          token_headers: {X-Access-Token: access}
