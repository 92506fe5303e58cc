// Stands in for a provider.
export const requestHandler = () =>
  Response.json({
    usage: { prompt_tokens: 1000, prompt_tokens_details: { cached_tokens: 300 }, completion_tokens: 110 },
  });
