const hidden = new Set(["email", "token"]);
const redact = (v) => Array.isArray(v) ? v.map(redact)
  : v && typeof v === "object" ? Object.fromEntries(Object.entries(v).filter(([key]) => !hidden.has(key)).map(([key, x]) => [key, redact(x)]))
  : v;

export default { fetch: async (request) => Response.json(redact(await request.json())) };
