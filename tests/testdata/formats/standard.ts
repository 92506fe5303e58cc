// Before edition 2027, a missing header is "".
export const requestHandler = (ctx) => Response.json({ missing: ctx.request().headers.get("X-Missing") });
