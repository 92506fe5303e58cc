import { take } from "dgate/limit";

export const clientMessage: DGate.MessageHook = (ctx, message) => {
  const sender = ctx.get("user") ?? ctx.request().remoteAddress;

  if (!take(`chat ${sender}`, 20, "1m").allowed) {
    message.drop();
    ctx.socket().send('{"error":"slow down"}');
  } else if (typeof message.readJson()?.text !== "string") {
    ctx.socket().close(1008, "text is required");
  }
};

export const upstreamMessage: DGate.MessageHook = (_ctx, message) => {
  const event = message.readJson();
  delete event.email;
  message.writeJson(event);
};
