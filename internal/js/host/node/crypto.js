// The module "crypto": hashes, scrypt, random values, keys and signatures. Ciphers and key generation are in subtle.
(function (host) {
	const bytes = (data, encoding) => (typeof data === "string" ? Buffer.from(data, encoding) : data instanceof KeyObject ? data.export() : data);
	const out = (data, encoding) => {
		const buffer = Buffer.from(data);
		return !encoding || encoding === "buffer" ? buffer : buffer.toString(encoding);
	};

	class Hash {
		#hasher;
		#done = false;

		constructor(hasher) { this.#hasher = hasher; }

		update(data, encoding) {
			if (this.#done) throw new Error("Digest already called");
			this.#hasher.update(bytes(data, encoding));
			return this;
		}

		digest(encoding) {
			if (this.#done) throw new Error("Digest already called");
			this.#done = true;
			return out(this.#hasher.digest(), encoding);
		}
	}

	const keyTypes = { "RSASSA-PKCS1-v1_5": "rsa", ECDSA: "ec", Ed25519: "ed25519" };
	const curves = { "P-256": "prime256v1", "P-384": "secp384r1", "P-521": "secp521r1" };
	let cryptoKeyOf;

	class KeyObject {
		#secret; // a Buffer, for a symmetric key
		#key; // a CryptoKey, for an asymmetric key

		static { cryptoKeyOf = (object) => object.#key; }

		constructor(secret, key) {
			if (key) this.#key = key;
			else this.#secret = Buffer.from(secret);
		}

		get type() { return this.#key?.type ?? "secret"; }
		get symmetricKeySize() { return this.#secret?.length; }
		get asymmetricKeyType() { return this.#key && keyTypes[this.#key.algorithm.name]; }
		get [Symbol.toStringTag]() { return "KeyObject"; }

		get asymmetricKeyDetails() {
			if (!this.#key) return undefined;
			const { modulusLength, publicExponent, namedCurve } = this.#key.algorithm;
			if (modulusLength) return { modulusLength, publicExponent: BigInt("0x" + out(publicExponent, "hex")) };
			return namedCurve ? { namedCurve: curves[namedCurve] } : {};
		}

		export({ format, type, cipher, passphrase } = {}) {
			if (!this.#key) return format === "jwk" ? { kty: "oct", k: out(this.#secret, "base64url") } : out(this.#secret);
			if (cipher !== undefined || passphrase !== undefined) throw new TypeError("export: encrypted keys are not supported");
			const written = host.writeKey(this.#key, format, type);
			return format === "der" ? out(written) : written;
		}
	}

	// Packages such as jsonwebtoken take whatever createPublicKey rejects for an HMAC secret. Node.js reads more types
	// of keys than this module, and with one of those, anyone who knows the public key could sign tokens.
	function createSecretKey(key, encoding) {
		const secret = Buffer.from(bytes(key, encoding));
		if (secret.includes("PUBLIC KEY-----") || secret.includes("CERTIFICATE-----")) {
			throw new TypeError("createSecretKey: a public key or a certificate is no secret: use createPublicKey");
		}
		return new KeyObject(secret);
	}

	// A key argument is either the key, or an object with the key and options.
	const optionsOf = (input) => (input?.key === undefined ? { key: input } : input);

	function asymmetricKey(input) {
		const { key, format = "pem", type, encoding } = optionsOf(input);
		if (key?.type === "secret") throw new TypeError("expected a public or private key, got a secret key");
		if (key instanceof KeyObject) return cryptoKeyOf(key);
		return host.readKey(bytes(key, encoding), format, type);
	}

	const publicKey = (input) => host.publicKey(asymmetricKey(input));

	function privateKey(input) {
		const key = asymmetricKey(input);
		if (key.type !== "private") throw new TypeError("expected a private key, got a public key");
		return key;
	}

	const sign = (algorithm, data, key) => out(host.signData(algorithm, bytes(data), privateKey(key), optionsOf(key)));
	const verify = (algorithm, data, key, signature) => host.verifyData(algorithm, bytes(data), publicKey(key), optionsOf(key), signature);

	// Returns the result, or passes it to the callback if there is one.
	function deliver(result, callback) {
		if (callback === undefined) return result;
		queueMicrotask(() => callback(null, result));
	}

	// The result of createSign and createVerify.
	class Signature {
		#algorithm;
		#chunks = [];

		constructor(algorithm) { this.#algorithm = String(algorithm); }

		update(data, encoding) {
			const chunk = ArrayBuffer.isView(data) ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength) : data;
			this.#chunks.push(typeof chunk === "string" ? Buffer.from(chunk, encoding) : Buffer.from(chunk));
			return this;
		}

		write(data, encoding) {
			this.update(data, encoding);
			return true;
		}

		end(data, encoding) { return data === undefined ? this : this.update(data, encoding); }
		sign(key, encoding) { return out(sign(this.#algorithm, Buffer.concat(this.#chunks), key), encoding); }
		verify(key, signature, encoding) { return verify(this.#algorithm, Buffer.concat(this.#chunks), key, bytes(signature, encoding)); }
	}

	return {
		KeyObject,
		createHash: (name) => new Hash(host.createHash(name)),
		createHmac: (name, key) => new Hash(host.createHmac(name, bytes(key))),
		createSecretKey,
		createPrivateKey: (key) => new KeyObject(undefined, privateKey(key)),
		createPublicKey: (key) => new KeyObject(undefined, publicKey(key)),
		createSign: (algorithm) => new Signature(algorithm),
		createVerify: (algorithm) => new Signature(algorithm),
		sign: (algorithm, data, key, callback) => deliver(sign(algorithm, data, key), callback),
		verify: (algorithm, data, key, signature, callback) => deliver(verify(algorithm, data, key, signature), callback),
		constants: {
			RSA_PKCS1_PADDING: 1,
			RSA_PKCS1_PSS_PADDING: 6,
			RSA_PSS_SALTLEN_DIGEST: -1,
			RSA_PSS_SALTLEN_MAX_SIGN: -2,
			RSA_PSS_SALTLEN_AUTO: -2,
		},
		getHashes: host.getHashes,
		getRandomValues: (array) => host.web.getRandomValues(array),
		randomBytes: (size, callback) => deliver(size === 0 ? Buffer.alloc(0) : out(host.randomBytes(size)), callback),
		randomInt(...args) {
			if (typeof args.at(-1) !== "function") return host.randomInt(...args);
			const callback = args.pop();
			const random = host.randomInt(...args);
			queueMicrotask(() => callback(undefined, random));
		},
		randomUUID: host.randomUUID,
		scrypt(password, salt, keylen, options, callback) {
			if (callback === undefined) [options, callback] = [undefined, options];
			if (typeof callback !== "function") throw new TypeError("scrypt: the last argument must be a callback");
			host.scrypt(password, salt, keylen, options).then((key) => callback(null, out(key)), callback);
		},
		scryptSync: (password, salt, keylen, options) => out(host.scryptSync(password, salt, keylen, options)),
		get subtle() { return host.web.subtle; },
		timingSafeEqual(a, b) {
			if (a.byteLength !== b.byteLength) throw new RangeError("Input buffers must have the same byte length");
			return host.timingSafeEqual(a, b);
		},
		get webcrypto() { return host.web; },
	};
})
