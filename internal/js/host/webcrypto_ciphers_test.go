package host_test

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
)

// The expected bytes are test vectors of NIST SP 800-38A and RFC 3394.
func TestWebCryptoCiphers(t *testing.T) {
	webCryptoHost.Run(t, map[string]hosttest.Case{
		"AES-CBC": {
			Code: `const hex = (h) => Buffer.from(h, "hex"), k = await s.importKey("raw", hex("2b7e151628aed2a6abf7158809cf4f3c"), "AES-CBC", true, ["encrypt", "decrypt"]);
			const alg = { name: "AES-CBC", iv: hex("000102030405060708090a0b0c0d0e0f") }, data = await s.encrypt(alg, k, hex("6bc1bee22e409f96e93d7e117393172a"));
			return [out(data.slice(0, 16)), data.byteLength, out(await s.decrypt(alg, k, data)), (await s.exportKey("jwk", k)).alg, await failure(s.decrypt(alg, k, data.slice(0, 16))), await failure(s.encrypt({ ...alg, iv: b("x") }, k, data))]`,
			Want: `["7649abac8119b246cee98e9b12e9197d",32,"6bc1bee22e409f96e93d7e117393172a","A128CBC","DOM OperationError: decrypt: the data was not encrypted with this key and iv, or has changed","DOM OperationError: encrypt: iv has 1 bytes, expected 16"]`,
		},
		"AES-CTR": {
			Code: `const hex = (h) => Buffer.from(h, "hex"), k = await s.importKey("raw", hex("2b7e151628aed2a6abf7158809cf4f3c"), "AES-CTR", false, ["encrypt"]);
			const counter = hex("f0f1f2f3f4f5f6f7f8f9fafbfcfdfeff"), text = hex("6bc1bee22e409f96e93d7e117393172a");
			return [out(await s.encrypt({ name: "AES-CTR", counter, length: 64 }, k, text)), await failure(s.encrypt({ name: "AES-CTR", counter, length: 8 }, k, new Uint8Array(17)))]`,
			Want: `["874d6191b620e3261bef6864990db6ce","DOM OperationError: encrypt: the counter overflows its length"]`,
		},
		"AES-KW": {
			Code: `const hex = (h) => Buffer.from(h, "hex"), by = await s.importKey("raw", hex("000102030405060708090a0b0c0d0e0f"), "AES-KW", false, ["wrapKey", "unwrapKey"]);
			const k = await s.importKey("raw", hex("00112233445566778899aabbccddeeff"), "AES-GCM", true, ["encrypt"]), data = await s.wrapKey("raw", k, by, "AES-KW");
			const back = await s.unwrapKey("raw", data, by, "AES-KW", "AES-GCM", true, ["encrypt"]);
			return [out(data), out(await s.exportKey("raw", back)), await failure(s.unwrapKey("raw", new Uint8Array(24), by, "AES-KW", "AES-GCM", true, ["encrypt"]))]`,
			Want: `["1fa68b0a8112b447aef34bd8fb5a7b829d3e862371d2cfe5","00112233445566778899aabbccddeeff","DOM OperationError: unwrapKey: the key was not wrapped with this one, or has changed"]`,
		},
		"ECDH": {
			Code: `const list = [];
			for (const namedCurve of ["P-256", "P-384", "P-521"]) {
				const alg = { name: "ECDH", namedCurve }, us = await s.generateKey(alg, false, ["deriveBits", "deriveKey"]), them = await s.generateKey(alg, false, ["deriveBits"]);
				const a = out(await s.deriveBits({ name: "ECDH", public: them.publicKey }, us.privateKey, null)), b = out(await s.deriveBits({ name: "ECDH", public: us.publicKey }, them.privateKey, null));
				const k = await s.deriveKey({ name: "ECDH", public: them.publicKey }, us.privateKey, { name: "AES-GCM", length: 256 }, true, ["encrypt"]);
				list.push([a === b, a.length / 2, a.startsWith(out(await s.exportKey("raw", k))), us.publicKey.usages, us.privateKey.usages]);
			}
			return list`,
			Want: `[[true,32,true,[],["deriveBits","deriveKey"]],[true,48,true,[],["deriveBits","deriveKey"]],[true,66,true,[],["deriveBits","deriveKey"]]]`,
		},
	})
}
