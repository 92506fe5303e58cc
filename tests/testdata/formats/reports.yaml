# What releases write in addition to staff.yaml, from format 11 on.
project: reports
namespaces:
  - {name: reencoded}
domains:
  - name: reencoded
    namespace: reencoded
    patterns: [reencoded.test]
    tls: "off"
    # The CA's name is a UTF8String in its certificate, and a PrintableString in its list.
    clientCA: |
      -----BEGIN CERTIFICATE-----
      MIIBDTCBwKADAgECAhRBQgUJea3OFg4aTH+WEFKcJkQOwTAFBgMrZXAwDDEKMAgG
      A1UEAwwBYTAgFw0yNzAxMDUxMzQ4MzRaGA8yMTI2MTIxMjEzNDgzNFowDDEKMAgG
      A1UEAwwBYTAqMAUGAytlcAMhAJIqw4pIwNCX3ukvh3kdjnM+bJjhtz5fN2rSZbVr
      7Y2zozIwMDAPBgNVHRMBAf8EBTADAQH/MB0GA1UdDgQWBBSPHktZgO/LEhGt8ubQ
      CVyuTiUEHjAFBgMrZXADQQD5D0zB7x1tDCertUImdz0dqz649eMj4qNCwUjf+EsJ
      fIpquYF4+3mQdxY1ngk9e5iCxRkAvA9+/Jk4h7bBUp4N
      -----END CERTIFICATE-----
    clientCRL: |
      -----BEGIN X509 CRL-----
      MIGqMF4CAQEwBQYDK2VwMAwxCjAIBgNVBAMTAWEXDTI3MDEwNTEzNDgzNFoYDzIx
      MjYxMjEyMTM0ODM0WjAUMBICAQcXDTI3MDEwNTAwMDAwMFqgDjAMMAoGA1UdFAQD
      AgEBMAUGAytlcANBADIaBtDd3BtddnZ57/EWC/wRrlLWLICRfk0vx2YrF4SU3fJi
      ca4GNYsPUxew/6pAWae04rmihwRzx8gOz9xfAQw=
      -----END X509 CRL-----
modules:
  - {name: report, payloadFile: report.ts, schedule: "@every 3650d"}
services:
  - {name: downloads, urls: ["h2c://localhost:8081"], http2Window: 512KiB}
  - {name: reports, urls: ["http://localhost:8081"]}
routes:
  - {name: reports, paths: [/reports], service: reports, use: [{cache: {ttl: 1m, max_wait: 100ms}}]}
  - name: lemon
    paths: [/lemon/*]
    modules: [whoami]
    use:
      - oidc:
          issuer: "https://localhost:8443"
          client_id: lemon
          secret: signing
          secret_in_body: true
          callback: /lemon/callback
