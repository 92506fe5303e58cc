# What releases write in addition to project.yaml, from format 6 on.
namespaces:
  - {name: ordered} # with strictGuards up to format 12
services:
  - {name: blue, urls: [http://localhost:8081], use: [{caddy: respond blue}]}
  - {name: green, urls: [http://localhost:8082], use: [{caddy: respond green}]}
  - {name: joined, urls: [http://localhost:8083], identityHeaders: {X-Groups: {claim: groups, join: ";"}}}
  - {name: named, urls: [https://localhost:8443], subjectAltNames: ["spiffe://shop.test/orders"]}
  - {name: pods, urls: [http://localhost], instances: pods}
  - {name: socket, urls: ["unix:/nonexistent/fixture.sock"]}
modules:
  - {name: choice, payloadFile: chosen.ts}
  - {name: pick, payloadFile: pick.ts, imports: [choice]}
  - {name: front, payloadFile: front.ts}
routes:
  - {name: pick, paths: [/pick], service: blue, use: [{module: pick}]}
  - {name: front, paths: [/front], service: joined, use: [{module: front, origin: true}]}
  - name: split
    paths: [/split]
    split:
      - {service: blue, weight: 0}
      - {service: green, weight: 3, use: [{headers: {response_set: {X-Share: second}}}]}
  - {name: moved, paths: [/moved/*], use: [{redirect: {prefix: /new, status: 308}}]}
  - name: ordered
    namespace: ordered
    paths: [/ordered/*]
    use:
      - {caddy: respond /ordered/public ok, public: true}
      - caddy: respond /ordered/early ok
      - key-auth: {}
consumers:
  - {name: paused, plan: gold, suspended: true}
keys:
  - {name: paused, consumer: paused, value: fixture-key-suspended}
collections:
  # This changes the schema of a collection that has documents.
  - {name: people, schema: {type: object, required: [name], properties: {born: {type: integer}}}, visibility: public}
domains:
  - name: ported
    namespace: ordered
    patterns: [ported.test]
    ports: [10000]
    defaultCert: true
    # Self-signed for this fixture, and valid until 2200.
    cert: |
      -----BEGIN CERTIFICATE-----
      MIIBajCCAQ+gAwIBAgIUc3Vw0hVRlt8+8XIER/bSCIgdbS0wCgYIKoZIzj0EAwIw
      FjEUMBIGA1UEAwwLcG9ydGVkLnRlc3QwIBcNMjAwMTAxMDAwMDAwWhgPMjIwMDAx
      MDEwMDAwMDBaMBYxFDASBgNVBAMMC3BvcnRlZC50ZXN0MFkwEwYHKoZIzj0CAQYI
      KoZIzj0DAQcDQgAERRC42ZC/ySGw02zLoKusDBDi1Xcc9YShEGVVmaERHq4fYxJl
      WOK9N/EKHUMiXDmIfJvePsZJQ7A75lkrxqC6i6M5MDcwFgYDVR0RBA8wDYILcG9y
      dGVkLnRlc3QwHQYDVR0OBBYEFAbZgVkXzKmBAx73beHZRE9Z253DMAoGCCqGSM49
      BAMCA0kAMEYCIQDYCw05K9gO2sE0sJ5JGvIWTog6GcAtP+CiD4/6ltUt8QIhAPpq
      MlNkxFr6ptoKL7fGexm3vCv+QY9rD8fhrT93pjIO
      -----END CERTIFICATE-----
    key: |
      -----BEGIN PRIVATE KEY-----
      MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgd71frxTkWQM9tYFm
      kvTVATSFcrZsUg/KhDDq/py28YmhRANCAARFELjZkL/JIbDTbMugq6wMEOLVdxz1
      hKEQZVWZoREerh9jEmVY4r038QodQyJcOYh8m94+xklDsDvmWSvGoLqL
      -----END PRIVATE KEY-----
