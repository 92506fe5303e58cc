import { createPublicKey } from "node:crypto";
import { AuthClient } from "@supabase/supabase-js";
import { verify } from "hono/jwt";
import { importSPKI, jwtVerify } from "jose";
import jwt from "jsonwebtoken";

const supabase = () =>
  new AuthClient({ persistSession: false, autoRefreshToken: false, fetch: async () => Response.json({}, { status: 401 }) });

export function checks({ algorithms, publicTexts, keys }) {
  const all = {
    "jsonwebtoken, another secret": () => jwt.verify(jwt.sign({}, "one"), "two"),
    "jsonwebtoken, another curve": () => jwt.sign({}, keys.p256.privateKey, { algorithm: "ES512" }),
  };
  for (const { name, text, token } of publicTexts) all[`jsonwebtoken HMAC with ${name}`] = () => jwt.verify(token, text);
  for (const { algorithm, publicKey, privateKey, tokens } of algorithms) {
    all[`jsonwebtoken signs ${algorithm} good`] = () => jwt.verify(jwt.sign({ sub: "ada" }, privateKey, { algorithm }), publicKey).sub;
    for (const [name, token] of Object.entries(tokens)) {
      all[`jsonwebtoken ${algorithm} ${name}`] = () => jwt.verify(token, publicKey);
      all[`jose ${algorithm} ${name}`] = async () => jwtVerify(token, await importSPKI(publicKey, algorithm));
      all[`hono ${algorithm} ${name}`] = () => verify(token, publicKey, algorithm);
      if (!algorithm.endsWith("256")) continue; // Supabase has no others
      const jwk = { ...createPublicKey(publicKey).export({ format: "jwk" }), kid: "k" };
      all[`supabase ${algorithm} ${name}`] = async () => (await supabase().getClaims(token, { keys: [jwk] })).data?.claims;
    }
  }
  return all;
}
