// A registry never calls back, which the standard allows: a virtual machine may be given
// up, or wait for its next request, long before the memory of Go is looked through.
return class FinalizationRegistry {
	#tokens = new WeakSet();
	constructor(callback) {
		if (typeof callback !== "function") throw new TypeError("FinalizationRegistry: cleanup must be callable");
	}
	register(target, held, token) {
		if (Object(target) !== target) throw new TypeError("FinalizationRegistry.prototype.register: invalid target");
		if (target === held) throw new TypeError("FinalizationRegistry.prototype.register: target and holdings must not be same");
		if (Object(token) === token) this.#tokens.add(token);
	}
	unregister(token) {
		if (Object(token) !== token) throw new TypeError("Invalid unregisterToken ('" + String(token) + "')");
		return this.#tokens.delete(token);
	}
	get [Symbol.toStringTag]() {
		return "FinalizationRegistry";
	}
};
