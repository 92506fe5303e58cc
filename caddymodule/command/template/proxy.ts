// Hooks around the upstream of the proxy route in resources.yaml. Keep those that you need.
import { service } from "dgate";

// Chooses the upstream. Without a result, that is the route's own service.
export const fetchUpstream: DGate.FetchUpstream = (ctx) => {
  if (ctx.query().has("beta")) return service("beta");
};

// Changes the request, or responds in place of the upstream.
export const requestModifier: DGate.RequestModifier = (ctx) => {
  ctx.request().headers.set("X-Request-ID", ctx.id);
};

// Changes the upstream's response.
export const responseModifier: DGate.ResponseModifier = (ctx, upstream) => {
  upstream.headers.delete("X-Powered-By");
};

// Responds if the upstream is unreachable, or another hook fails.
export const errorHandler: DGate.ErrorHandler = (ctx, error) => {
  // A thrown value can have any status. That of an SDK's error may be 200, or "UNAVAILABLE".
  const isErrorStatus = Number.isInteger(error?.status) && error.status >= 400 && error.status <= 599;
  const status = isErrorStatus ? error.status : 500;

  const chosen = ctx.service();
  if (status === 502 && chosen) {
    return Response.json({ message: `start the service ${chosen.name}, at its URL in resources.yaml` }, { status });
  }
  return Response.json({ message: "try again later" }, { status });
};
