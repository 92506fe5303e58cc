project: chat
edition: 2027
services:
  - name: chat
    urls: [http://localhost:8081]
secrets:
  - name: signing-key
    data: "{env.SIGNING_KEY}"
modules:
  - name: login
    payloadFile: login.ts
  - name: chat
    payloadFile: chat.ts
routes:
  - name: chat
    paths: [/chat]
    service: chat
    public: true # the handshake has no credentials
    use:
      - websocket:
          module: login
          close_after: 10s
          max_message: 16KiB
      - websocket:
          module: chat
