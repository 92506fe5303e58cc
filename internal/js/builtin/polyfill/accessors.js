// The legacy accessor methods of Object.prototype (ECMA-262, 20.1.3.9).
const object = (value) => {
	if (value == null) throw new TypeError("Cannot convert undefined or null to object");
	return Object(value);
};

const define = (kind) => function (key, fn) {
	const target = object(this);
	if (typeof fn !== "function") throw new TypeError(`the ${kind}ter must be a function`);
	Object.defineProperty(target, key, { [kind]: fn, enumerable: true, configurable: true });
};

const lookup = (kind) => function (key) {
	for (let o = object(this); o !== null; o = Object.getPrototypeOf(o)) {
		const descriptor = Object.getOwnPropertyDescriptor(o, key);
		if (descriptor) return descriptor[kind];
	}
};

return { __defineGetter__: define("get"), __defineSetter__: define("set"), __lookupGetter__: lookup("get"), __lookupSetter__: lookup("set") };
