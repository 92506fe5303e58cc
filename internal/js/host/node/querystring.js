// The module "querystring".
(function () {
	const unescape = (text) => {
		try {
			return decodeURIComponent(text);
		} catch { // some escapes are no UTF-8
			const bytes = Buffer.from(text).toString("latin1").replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
			return Buffer.from(bytes, "latin1").toString();
		}
	};
	const escape = (text) => encodeURIComponent(text);
	const primitive = (v) => (["string", "boolean", "bigint"].includes(typeof v) || Number.isFinite(v) ? String(v) : "");

	const parse = (text, separator, equals, options) => {
		separator ||= "&";
		equals ||= "=";
		const all = Object.create(null);
		const decode = options?.decodeURIComponent ?? querystring.unescape;
		const max = options?.maxKeys ?? 1000;
		const pairs = typeof text === "string" && text !== "" ? text.split(separator) : [];
		for (const pair of max > 0 ? pairs.slice(0, max) : pairs) {
			if (!pair) continue;
			const at = pair.indexOf(equals);
			const part = (s) => decode(s.replace(/\+/g, " "));
			const name = part(at < 0 ? pair : pair.slice(0, at));
			const value = at < 0 ? "" : part(pair.slice(at + equals.length));
			if (!(name in all)) all[name] = value;
			else if (Array.isArray(all[name])) all[name].push(value);
			else all[name] = [all[name], value];
		}
		return all;
	};

	const stringify = (object, separator, equals, options) => {
		separator ||= "&";
		equals ||= "=";
		const encode = options?.encodeURIComponent ?? querystring.escape;
		if (object === null || typeof object !== "object") return "";
		return Object.entries(object)
			.flatMap(([name, value]) => [value].flat().map((v) => encode(name) + equals + encode(primitive(v))))
			.join(separator);
	};

	const querystring = { parse, stringify, escape, unescape, decode: parse, encode: stringify };
	return querystring;
})
