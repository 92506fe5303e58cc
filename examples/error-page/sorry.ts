// Called when the upstream cannot be reached, or when another hook fails.
export const errorHandler: DGate.ErrorHandler = (ctx, error) => {
  console.error(ctx.id, error);

  const headers = { "Retry-After": "30" };
  if (ctx.request().headers.get("Accept")?.includes("json")) {
    return Response.json({ error: "We will be back soon.", id: ctx.id }, { status: 503, headers });
  }
  return new Response("<h1>We will be back soon</h1>\n", {
    status: 503,
    headers: { ...headers, "Content-Type": "text/html; charset=utf-8" },
  });
};
