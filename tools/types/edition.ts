// What edition 2027 changes. surface.ts and mistakes.ts are checked without it.

export const responseModifier: DGate.ResponseModifier = (ctx, upstream) => {
  const headers: Headers = ctx.request().headers;
  if (upstream.status === 404) upstream.status = 410;
  // @ts-expect-error: it is not a method
  upstream.status(200);
  // @ts-expect-error: it may be null
  headers.get("a").length;
  // @ts-expect-error: it may be null
  ctx.query().get("a").length;
  return new Response("", upstream);
};

export const fetchUpstream: DGate.FetchUpstream = (ctx) => {
  // @ts-expect-error: requests share the array
  ctx.service()?.targets().sort();
  return ctx.service()?.targets();
};
