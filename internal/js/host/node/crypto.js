// The module "crypto": hashes, scrypt, random values and secret keys. What else there is of keys is in subtle.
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

	class KeyObject {
		#secret;

		constructor(secret) { this.#secret = Buffer.from(secret); }

		get type() { return "secret"; }
		get symmetricKeySize() { return this.#secret.length; }
		export() { return Buffer.from(this.#secret); }
	}

	const none = (name) => () => {
		throw new Error(`${name} is not supported: use crypto.subtle, or the package jose for tokens`);
	};

	return {
		KeyObject,
		createHash: (name) => new Hash(host.createHash(name)),
		createHmac: (name, key) => new Hash(host.createHmac(name, bytes(key))),
		createSecretKey: (key, encoding) => new KeyObject(bytes(key, encoding)),
		createPrivateKey: none("createPrivateKey"),
		createPublicKey: none("createPublicKey"),
		getHashes: host.getHashes,
		getRandomValues: (array) => host.web.getRandomValues(array),
		randomBytes(size, callback) {
			const random = size === 0 ? Buffer.alloc(0) : Buffer.from(host.randomBytes(size));
			if (callback === undefined) return random;
			queueMicrotask(() => callback(null, random));
		},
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
