import { createRemoteJWKSet } from "jose";

let keys;

export default {
  async fetch(request) {
    keys ??= createRemoteJWKSet(new URL(new URL(request.url).searchParams.get("up") + "/held"), { timeoutDuration: 60_000 });
    await keys.reload();
    return Response.json(keys.jwks());
  },
};
