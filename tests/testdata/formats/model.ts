export const requestHandler = (ctx) => {
  ctx.response().json({ usage: { prompt_tokens: 100, prompt_tokens_details: { cached_tokens: 30 }, completion_tokens: 11 } });
};
