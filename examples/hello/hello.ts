import { service } from "dgate";
import { sha256 } from "dgate/crypto";

// Chooses the upstream. Without a result, that is the route's own service.
export const fetchUpstream: DGate.FetchUpstream = (ctx) => {
  if (ctx.query().has("beta")) return service("beta");
};
// Before the upstream: it gets a header that the client did not send.
export const requestModifier: DGate.RequestModifier = (ctx) => {
  ctx.request().headers.set("X-Greet", ctx.queryParam("user") ?? "stranger");
};
// After the upstream: JSON in, JSON out.
export const responseModifier: DGate.ResponseModifier = async (ctx, upstream) => {
  const body = await upstream.json();
  upstream.writeJson({ ...body, signature: sha256(body.message, "hex").slice(0, 8) });
};
// If the upstream is down, as beta is.
export const errorHandler: DGate.ErrorHandler = () => Response.json({ message: "back soon" }, { status: 503 });
