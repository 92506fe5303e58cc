import { constants, createPrivateKey, createPublicKey, createSecretKey, createSign, createVerify, sign, verify } from "node:crypto";
import { compareSync, hashSync } from "bcryptjs";
import nacl from "tweetnacl";

export function checks({ keys, certificate }) {
  const data = Buffer.from("data"), { rsa, p256 } = keys;
  const pss = (key, saltLength) => ({ key, saltLength, padding: constants.RSA_PKCS1_PSS_PADDING });
  const raw = (key) => ({ key, dsaEncoding: "ieee-p1363" });
  const nonce = new Uint8Array(24), box = nacl.secretbox(new Uint8Array(3), nonce, new Uint8Array(32));
  const all = {
    "certificate good": () => createPublicKey(certificate).export({ format: "jwk" }),
    "key after a certificate good": () => createPrivateKey(certificate + rsa.privateKey).type,
    "BOM and CRLF good": () => createPublicKey("\ufeff" + rsa.publicKey.replaceAll("\n", "\r\n")).type,
    "createSign good": () => createSign("RSA-SHA256").update("da").update("7461", "hex").sign(rsa.privateKey, "base64"),
    "createVerify good": () => createVerify("sha384").update(data).verify(p256.publicKey, p256.signature, "hex"),
    "another hash": () => createVerify("sha256").update(data).verify(p256.publicKey, p256.signature, "hex"),
    "another key": () => createVerify("sha384").update(data).verify(certificate, p256.signature, "hex"),
    "unknown hash": () => sign("sha0", data, rsa.privateKey),
    "secret key": () => createPublicKey(createSecretKey(data)),
    "PSS good": () => verify("sha256", data, pss(rsa.publicKey), sign("sha256", data, pss(rsa.privateKey, 20))),
    "PSS, another salt": () => verify("sha256", data, pss(rsa.publicKey, 32), sign("sha256", data, pss(rsa.privateKey, 20))),
    "PSS, another padding": () => verify("sha256", data, rsa.publicKey, sign("sha256", data, pss(rsa.privateKey))),
    "P1363 good": () => verify("sha256", data, raw(p256.publicKey), sign("sha256", data, raw(p256.privateKey))),
    "P1363 as DER": () => verify("sha256", data, p256.publicKey, sign("sha256", data, raw(p256.privateKey))),
    "bcryptjs good": () => compareSync("secret", hashSync("secret", 4)),
    "bcryptjs, another password": () => compareSync("Secret", hashSync("secret", 4)),
    "tweetnacl good": () => nacl.secretbox.open(box, nonce, new Uint8Array(32)),
    "tweetnacl, another key": () => nacl.secretbox.open(box, nonce, new Uint8Array(32).fill(1)),
  };
  for (const [name, { publicKey, privateKey, hash, signature }] of Object.entries(keys)) {
    all[`${name} verify good`] = () => verify(hash, data, publicKey, Buffer.from(signature, "hex"));
    all[`${name} sign good`] = () => verify(hash, data, publicKey, sign(hash, data, privateKey));
    all[`${name} other data`] = () => verify(hash, data.subarray(1), publicKey, Buffer.from(signature, "hex"));
    all[`${name} no signature`] = () => verify(hash, data, publicKey, Buffer.alloc(0));
    all[`${name} sign with the public key`] = () => sign(hash, data, publicKey);
    all[`${name} details good`] = () => {
      const key = createPublicKey(privateKey);
      return [key.type, key.asymmetricKeyType, String(Object.entries(key.asymmetricKeyDetails))];
    };
    const encodings = [[createPublicKey, "spki"], [createPrivateKey, "pkcs8"]];
    if (name === "rsa") encodings.push([createPublicKey, "pkcs1"], [createPrivateKey, "pkcs1"]);
    if (name === "p256") encodings.push([createPrivateKey, "sec1"]);
    for (const [i, [create, type]] of encodings.entries()) {
      for (const format of ["pem", "der", "jwk"]) {
        all[`${name} ${i} ${type} ${format} good`] = () => {
          const key = create(privateKey).export({ format, type });
          return [key, create({ key, format, type }).export({ format: "jwk" })];
        };
      }
    }
  }
  return all;
}
