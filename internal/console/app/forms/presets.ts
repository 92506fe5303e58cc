import registry from "registry.json";
import type { Resource } from "../shared/registry.ts";
import { encodeText } from "./values.ts";

const starter = `// Runs first, and can change or reject the request.
export const requestModifier: DGate.RequestModifier = (ctx) => {
  ctx.request().headers.set("X-Greeting", "hello");
};

// Responds instead of the route's service. Delete it to proxy.
export const requestHandler: DGate.RequestHandler = (ctx) => {
  return Response.json({ greeting: ctx.request().headers.get("X-Greeting") });
};
`;

/** The initial values of new resources, by kind. The API's own defaults are those of the original DGate. */
export const presets: Record<string, Resource> = {
  namespace: registry.safeNamespace,
  service: { requestTimeout: "15m", retries: 1 }, // the timeout outlasts a ten-minute poll
  module: { payload: encodeText(starter), edition: 2027 },
};
