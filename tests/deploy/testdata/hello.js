import { getSecret } from "dgate/secret";

export const requestHandler = (ctx) => {
  if (ctx.query().has("fail")) throw new Error("requested failure");
  return new Response(getSecret("greeting"));
};
