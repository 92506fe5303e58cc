import { service } from "dgate";
import { sha256 } from "dgate/crypto";

// Chooses the upstream. The default is the route's own service.
export const fetchUpstream: DGate.FetchUpstream = (ctx) => {
  if (ctx.query().has("beta")) return service("beta");
};
// Before the upstream: it gets a header that the client did not send.
export const requestModifier: DGate.RequestModifier = (ctx) => {
  const user = ctx.queryParam("user") ?? "stranger";
  ctx.request().headers.set("X-Greet", user);
};
// After the upstream: JSON in, JSON out.
export const responseModifier: DGate.ResponseModifier =
  async (ctx, upstream) => {
    const body = await upstream.json();
    const signature = sha256(body.message, "hex").slice(0, 8);
    upstream.writeJson({ ...body, signature });
  };
// If the upstream is down, as beta is.
export const errorHandler: DGate.ErrorHandler = () =>
  Response.json({ message: "back soon" }, { status: 503 });
