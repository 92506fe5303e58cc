// Runs in Node.js, and makes the keys, tokens and signatures that the other files check.
import { createHmac, generateKeyPairSync, sign } from "node:crypto";
import { readFileSync } from "node:fs";
import jwt from "jsonwebtoken";

const pair = (type, options) =>
  generateKeyPairSync(type, {
    ...options,
    publicKeyEncoding: { format: "pem", type: "spki" },
    privateKeyEncoding: { format: "pem", type: "pkcs8" },
  });
const keys = {
  rsa: pair("rsa", { modulusLength: 2048 }),
  p256: pair("ec", { namedCurve: "P-256" }),
  p521: pair("ec", { namedCurve: "P-521" }),
  ed25519: pair("ed25519"),
};
for (const [name, key] of Object.entries(keys)) {
  key.hash = name === "ed25519" ? null : "sha384";
  key.signature = sign(key.hash, Buffer.from("data"), key.privateKey).toString("hex");
}

const claims = { sub: "ada", exp: 4e9 };
const part = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
function withPublicText(text) {
  const signed = `${part({ alg: "HS256", typ: "JWT" })}.${part(claims)}`;
  return `${signed}.${createHmac("sha256", text).update(signed).digest("base64url")}`;
}

const algorithms = Object.entries({ RS256: keys.rsa, PS384: keys.rsa, ES256: keys.p256, ES512: keys.p521 }).map(([algorithm, key]) => {
  const token = (more) => jwt.sign({ ...claims, ...more }, key.privateKey, { algorithm, keyid: "k" });
  const [header, payload, signature] = token().split(".");
  const tokens = {
    good: token(),
    expired: token({ exp: 1 }),
    altered: [header, part({ ...claims, sub: "root" }), signature].join("."),
    truncated: token().slice(0, -8),
    unsigned: [header, payload, ""].join("."),
    none: [part({ alg: "none" }), payload, ""].join("."),
    "HMAC with the public key": withPublicText(key.publicKey),
  };
  return { algorithm, ...key, tokens };
});

const certificate = readFileSync(new URL("certificate.pem", import.meta.url), "utf8");
const publicTexts = Object.entries({
  certificate,
  secp256k1: pair("ec", { namedCurve: "secp256k1" }).publicKey,
  ed448: pair("ed448").publicKey,
  "short RSA key": pair("rsa", { modulusLength: 512 }).publicKey,
}).map(([name, text]) => ({ name, text, token: withPublicText(text) }));

export const input = { keys, algorithms, certificate, publicTexts };
