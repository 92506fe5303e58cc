project: shop
routes:
  - name: chat
    paths: [/v1/chat/completions]
    use:
      - key-auth: {}
      - rate-limit: {name: spend, limit: 5, window: month, count: cost}
      - llm:
          models:
            small: [price: {input: 1.5, cached: 0.15, output: 6}]
      - caddy: >- # stands in for a provider
          respond `{"usage": {"prompt_tokens": 1000,
          "prompt_tokens_details": {"cached_tokens": 300}, "completion_tokens": 110}}`
