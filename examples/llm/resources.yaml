project: llm
edition: 2027
secrets:
  - { name: openai, data: "{env.OPENAI_API_KEY}" }
  - { name: anthropic, data: "{env.ANTHROPIC_API_KEY}" }
services:
  - { name: openai, urls: ["{env.OPENAI_URL}"], credential: { secret: openai } }
  - { name: anthropic, urls: ["{env.ANTHROPIC_URL}"], credential: { secret: anthropic, header: X-Api-Key } }
namespaces:
  - name: default
    use:
      - key-auth: {}
      - rate-limit: { name: budget, limit: 2000000, window: month, count: tokens, plans: { heavy: 20000000 } }
      - llm: {}
routes:
  - { name: openai, paths: [/v1/chat/completions, /v1/responses, /v1/embeddings], methods: [POST], service: openai }
  - { name: anthropic, paths: [/v1/messages, /v1/messages/count_tokens], methods: [POST], service: anthropic }
consumers:
  - { name: alice }
  - { name: bob, plan: heavy }
keys:
  - { name: alice, consumer: alice, value: "{env.ALICE_KEY}" }
  - { name: bob, consumer: bob, value: "{env.BOB_KEY}" }
