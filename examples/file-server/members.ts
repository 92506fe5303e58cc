// Runs before the file server: paths below /members/ require a login.
export const requestModifier: DGate.RequestModifier = (ctx) => {
  const request = ctx.request();
  if (request.path.startsWith("/members/") && !user(ctx)) {
    return new Response("Please log in.\n", { status: 401, headers: { "WWW-Authenticate": "Basic" } });
  }
};

// Runs on the file server's responses, here only for the members' pages.
export const responseModifier: DGate.ResponseModifier = async (ctx, upstream) => {
  upstream.headers.set("X-Powered-By", "a script");
  if (ctx.request().path.startsWith("/members/") && upstream.statusCode === 200) {
    const page = await upstream.text();
    upstream.writeBody(page.replace("{{user}}", user(ctx)));
  }
};

const user = (ctx: DGate.Context) => {
  const [scheme, credentials] = (ctx.request().headers.get("Authorization") ?? "").split(" ");
  return scheme === "Basic" ? atob(credentials).split(":")[0] : "";
};
