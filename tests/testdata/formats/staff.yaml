# What releases write in addition to partners.yaml, from format 10 on.
project: staff
secrets:
  # The password is "open sesame".
  - {name: staff, data: "ada:$2y$05$7Dl2hNOEgBJd8PvmPEh/peJjfmHb8NobUZNqE/K6l7acpD/NdpFNe", literal: true}
  - {name: cookies, data: fixture-secret-that-encrypts-cookies, literal: true}
namespaces:
  - {name: revoking}
domains:
  - name: revoking
    namespace: revoking
    patterns: [revoking.test]
    tls: "off"
    clientCA: |
      -----BEGIN CERTIFICATE-----
      MIIBLjCB4aADAgECAhQgUcybhS5MJKUXZsP4zA/saMGFETAFBgMrZXAwDDEKMAgG
      A1UEAwwBYTAgFw0yNzAxMDMwOTM3NTVaGA8yMTI2MTIxMDA5Mzc1NVowDDEKMAgG
      A1UEAwwBYTAqMAUGAytlcAMhAMaDPXi4J+xpMB7rrQ6kldJxHpH3HmPEHzZc34dv
      NHkQo1MwUTAdBgNVHQ4EFgQUNXI62GHE+7HBZ4CXsVYD+IWHIFowHwYDVR0jBBgw
      FoAUNXI62GHE+7HBZ4CXsVYD+IWHIFowDwYDVR0TAQH/BAUwAwEB/zAFBgMrZXAD
      QQB5safgZB6mTZarzt03Syn5J3iAg2ckvyQhjhmrOaImaVAW/MYY7vl28vjgdgAk
      ApdAjjcD7RzLvPvfB6XgHd8K
      -----END CERTIFICATE-----
    clientCRL: |
      -----BEGIN X509 CRL-----
      MIGUMEgCAQEwBQYDK2VwMAwxCjAIBgNVBAMMAWEXDTI3MDEwMzA5Mzc1NVoYDzIx
      MjYxMjEwMDkzNzU1WqAOMAwwCgYDVR0UBAMCAQEwBQYDK2VwA0EAd48AHlDo8fa9
      yvLSJIh9naXEmGc3zRXn8H390zYak5wqpOsjOnqqkwCWW+mQrr+mC1iIR3Rowb+5
      n+SU7oxmBg==
      -----END X509 CRL-----
services:
  - {name: aging, urls: ["http://localhost:8081"], discovery: dns, discoveryMaxAge: 20s}
routes:
  - {name: staff, paths: [/staff], modules: [whoami], use: [{basic-auth: {secret: staff}}]}
  - name: sessions
    paths: [/sessions/*]
    modules: [whoami]
    use:
      - oidc:
          issuer: "https://localhost:8443"
          internal_url: "https://localhost:8444"
          send_issuer_host: true
          client_id: sessions
          secret: signing
          cookie_secret: cookies
          callback: /sessions/callback
          logout: /sessions/logout
          renew_after: 5m
          max_session: 8h
