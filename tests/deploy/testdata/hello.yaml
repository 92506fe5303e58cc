secrets:
  - { name: greeting, data: the stored secret }
modules:
  - name: hello
    payloadFile: hello.js
routes:
  - { name: hello, paths: [/hello], methods: [GET], modules: [hello], public: true }
