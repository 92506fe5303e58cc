import { verify } from "dgate/jwt";
import { getSecret } from "dgate/secret";

export const clientMessage: DGate.MessageHook = async (ctx, msg) => {
  if (ctx.get("user")) return;

  const token = msg.readJson()?.token;
  const secret = getSecret("signing-key") ?? "";
  const user = await verify(token, { secret }).catch(() => null);
  if (!user?.sub || !user.exp) {
    return ctx.socket().close(4403, "forbidden");
  }

  msg.drop();
  ctx.set("user", user.sub);
  ctx.socket().closeAt(new Date(user.exp * 1000));
  ctx.socket().send('{"ready":true}');
};

// The upstream is connected before the login, and may already send.
export const upstreamMessage: DGate.MessageHook = (ctx, msg) => {
  if (!ctx.get("user")) msg.drop();
};
