// The toLocale methods and localeCompare, in terms of Intl.
const usual = new Map(); // formats without options, by the method that uses them

const format = (Class, locales, options, ...needs) => {
	if (locales !== undefined || options !== undefined) return new Intl[Class](locales, options, ...needs);
	const key = Class + needs;
	if (!usual.has(key)) usual.set(key, new Intl[Class](locales, options, ...needs));
	return usual.get(key);
};

const date = (needs) =>
	function (locales, options) {
		const time = Date.prototype.getTime.call(this);
		return Number.isNaN(time) ? "Invalid Date" : format("DateTimeFormat", locales, options, needs).format(time);
	};

return {
	Number(locales, options) {
		return format("NumberFormat", locales, options).format(Number.prototype.valueOf.call(this));
	},
	BigInt(locales, options) {
		return format("NumberFormat", locales, options).format(BigInt.prototype.valueOf.call(this));
	},
	Array(locales, options) {
		if (this == null) throw new TypeError("Array.prototype.toLocaleString called on null or undefined");
		const parts = [];
		for (let i = 0, n = Math.trunc(this.length); i < n; i++) {
			const v = this[i];
			parts.push(v == null ? "" : `${v.toLocaleString(locales, options)}`);
		}
		return parts.join();
	},
	toLocaleString: date("all"),
	toLocaleDateString: date("date"),
	toLocaleTimeString: date("time"),
	localeCompare(that, locales, options) {
		return new Intl.Collator(locales, options).compare(this, `${that}`);
	},
};
