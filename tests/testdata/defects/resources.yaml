# Release 0.11.0 has accepted these resources, and has written them to 0.11.0.backup. Never regenerate that file.
project: slips
consumers: [name: ada]
keys:
  - {name: ada, consumer: ada, value: the-key-of-ada-for-tests, literal: true}
  - {name: guessable, consumer: ada, value: $KEY_OF_THE_CONSUMER, literal: true}
modules:
  - {name: report, payloadFile: report.js}
  - {name: staff, payloadFile: staff.js}
routes:
  - name: fine
    paths: [/fine]
    use: [key-auth: {}, caddy: respond ok]
  - name: empty-list
    paths: [/empty-list]
    use: [key-auth: {plans: []}, caddy: respond ok]
  - name: dead-condition
    paths: [/dead-condition]
    use:
      - key-auth: {}
        when: path('dead-condition')
      - caddy: respond ok
  - name: skipped-login
    paths: [/skipped-login]
    use: [module: report]
  - name: skipped-modifier
    paths: [/skipped-modifier]
    use: [authenticate: {module: staff}, caddy: respond ok]
  - name: lost-mark
    paths: [/lost-mark]
    use:
      - key-auth: {}
        when: ! method('GET')
      - caddy: respond ok
  - name: folded
    paths: [/folded]
    use:
      - caddy: header A b
          respond 503
      - caddy: respond ok
