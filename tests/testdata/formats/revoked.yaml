# What releases write in addition to payments.yaml, from format 12 on. The release then revokes each credential by hand.
project: revoked
namespaces:
  - {name: revoked}
consumers:
  - {name: debtor, namespace: revoked}
keys:
  - {name: leaked, namespace: revoked, consumer: debtor, value: fixture-key-that-has-leaked, literal: true}
tokens:
  - {name: leaked, role: read, value: fixture-token-that-has-leaked, literal: true}
secrets:
  - {name: leaked, namespace: revoked, data: fixture-secret-that-has-leaked, literal: true}
domains:
  - name: devices
    namespace: revoked
    patterns: [devices.test]
    tls: "off"
    # The issuer of revoked.crl.
    clientCA: |
      -----BEGIN CERTIFICATE-----
      MIIBDTCBwKADAgECAhRBQgUJea3OFg4aTH+WEFKcJkQOwTAFBgMrZXAwDDEKMAgG
      A1UEAwwBYTAgFw0yNzAxMDUxMzQ4MzRaGA8yMTI2MTIxMjEzNDgzNFowDDEKMAgG
      A1UEAwwBYTAqMAUGAytlcAMhAJIqw4pIwNCX3ukvh3kdjnM+bJjhtz5fN2rSZbVr
      7Y2zozIwMDAPBgNVHRMBAf8EBTADAQH/MB0GA1UdDgQWBBSPHktZgO/LEhGt8ubQ
      CVyuTiUEHjAFBgMrZXADQQD5D0zB7x1tDCertUImdz0dqz649eMj4qNCwUjf+EsJ
      fIpquYF4+3mQdxY1ngk9e5iCxRkAvA9+/Jk4h7bBUp4N
      -----END CERTIFICATE-----
