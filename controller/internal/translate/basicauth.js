// Asks for a password, for the annotation auth-type: basic. The Kubernetes controller stores this module and its
// secret, which has a line "user:hash" for each user. An exception denies the request.
import { sha256, verifyPassword } from "dgate/crypto";
import { getSecret } from "dgate/secret";

// A hash is slow on purpose, and a browser sends the password with every request. So this has the digests of the
// pairs of a hash and a password that have matched.
const verified = new Set();
const maxVerified = 1000;

export async function requestModifier(ctx) {
  const { secret, realm } = ctx.options;
  const headers = ctx.request().headers;

  if (await admits(secret, headers.get("Authorization") ?? "")) {
    headers.delete("Authorization"); // as in ingress-nginx
    return;
  }
  return new Response(null, { status: 401, headers: { "WWW-Authenticate": `Basic realm=${JSON.stringify(realm)}` } });
}

async function admits(secret, authorization) {
  const credentials = parse(authorization);
  if (!credentials) return false;

  const start = credentials.user + ":";
  const line = getSecret(secret).split("\n").find((line) => line.startsWith(start));
  if (!line) return false;

  const hash = line.slice(start.length);
  const digest = sha256(`${hash} ${authorization}`, "hex");
  if (verified.has(digest)) return true;
  if (!(await verifyPassword(credentials.password, hash))) return false;

  if (verified.size >= maxVerified) verified.clear();
  verified.add(digest);
  return true;
}

// The password stays in bytes, because its hash may be of any encoding.
function parse(authorization) {
  const encoded = /^Basic +([\w+/]{1,2000}={0,2})$/i.exec(authorization)?.[1];
  if (!encoded) return null;

  let bytes;
  try {
    bytes = Uint8Array.from(atob(encoded), (character) => character.charCodeAt(0));
  } catch {
    return null;
  }

  const colon = bytes.indexOf(":".charCodeAt(0));
  if (colon < 0) return null;
  return { user: new TextDecoder().decode(bytes.subarray(0, colon)), password: bytes.subarray(colon + 1) };
}
