// Writes intl.txt, what the polyfill Intl knows of languages, as Node.js has it from CLDR:
//
//	node intl.mjs > intl.txt
//
// A line is "locale key value", with tabs. Patterns of dates and times have the letters of CLDR, and
// text between them in quotes.
const locales = ["en-US", "en-GB", "en-CA", "de", "es", "fr", "it", "ja", "nl", "pl", "pt", "sv", "zh"];
const date = new Date(Date.UTC(2003, 3, 5, 15, 6, 7)); // a Saturday
const out = (locale, key, value) => console.log([locale, key, String(value).replaceAll("\u202f", /^(time|periods)/.test(key) ? " " : "\u202f")].join("\t")); // as V8 does in times
const styles = ["long", "short", "narrow"];
const units = ["acre", "bit", "byte", "celsius", "centimeter", "day", "degree", "fahrenheit", "fluid-ounce", "foot", "gallon", "gigabit", "gigabyte", "gram", "hectare", "hour", "inch", "kilobit", "kilobyte", "kilogram", "kilometer", "liter", "megabit", "megabyte", "meter", "microsecond", "mile", "mile-scandinavian", "milliliter", "millimeter", "millisecond", "minute", "month", "nanosecond", "ounce", "percent", "petabyte", "pound", "second", "stone", "terabit", "terabyte", "week", "yard", "year", "kilometer-per-hour", "mile-per-hour", "meter-per-second", "mile-per-gallon", "liter-per-kilometer"];
const per = ["second", "minute", "hour", "day", "week", "month", "year", "liter", "meter", "kilometer", "mile"];
const spans = ["second", "minute", "hour", "day", "week", "month", "quarter", "year"];

// styled writes a value in three styles, with a tab between them: nothing for one that is as the one
// before it, and no line if English is as in en-US.
const american = {};
const styled = (locale, key, value) => {
	const values = styles.map(value);
	const line = values.map((v, i) => (v === values[i - 1] ? "" : v)).join("\t").trimEnd();
	if (locale === "en-US") american[key] = line;
	else if (locale.startsWith("en") && american[key] === line) return;
	out(locale, key, line);
};

const part = (parts, type) => parts.find((p) => p.type === type)?.value;

for (const locale of locales) {
	const format = (options) => new Intl.DateTimeFormat(locale, { timeZone: "UTC", ...options });
	const names = (type, n, options, at) =>
		Array.from({ length: n }, (_, i) => part(format(options).formatToParts(at(i)), type));
	const month = (i) => new Date(Date.UTC(2003, i, 5));
	const day = (i) => new Date(Date.UTC(2003, 5, 1 + i)); // from a Sunday
	const text = {};
	for (const width of ["long", "short", "narrow"]) {
		text["M" + width] = names("month", 12, { month: width, day: "numeric" }, month);
		text["L" + width] = names("month", 12, { month: width }, month);
		text["E" + width] = names("weekday", 7, { weekday: width, day: "numeric", month: "short" }, day);
		text["c" + width] = names("weekday", 7, { weekday: width }, day);
	}
	for (const [key, list] of Object.entries(text)) {
		const usual = { L: "M", c: "E" }[key[0]];
		if (!usual || list.join() !== text[usual + key.slice(1)].join()) out(locale, key, list.join("|"));
	}
	const periods = [3, 15].map((h) => part(format({ hour: "numeric", hour12: true }).formatToParts(new Date(Date.UTC(2003, 3, 5, h))), "dayPeriod"));
	out(locale, "periods", periods.join("|"));
	out(locale, "era", part(format({ era: "short", year: "numeric" }).formatToParts(date), "era"));

	const letter = ({ type, value }, h12) => {
		const two = /^0/.test(value) ? 2 : 1;
		switch (type) {
			case "literal":
				return "'" + value + "'";
			case "year":
				return value.length === 2 ? "yy" : "y";
			case "day":
				return "d".repeat(two);
			case "minute":
				return "m".repeat(two);
			case "second":
				return "s".repeat(two);
			case "dayPeriod":
				return "a";
			case "era":
				return "G";
			case "hour":
				return h12 ? "h".repeat(two) : "H".repeat(two);
			case "timeZoneName":
				return "z";
			case "weekday":
				return value === text.Elong[6] ? "EEEE" : value === text.Eshort[6] ? "EEE" : "ccc";
			case "month":
				if (/^\d/.test(value)) return "M".repeat(two);
				for (const [key, n] of [["Mlong", 4], ["Mshort", 3]]) if (value === text[key][3]) return "M".repeat(n);
				for (const [key, n] of [["Llong", 4], ["Lshort", 3]]) if (value === text[key][3]) return "L".repeat(n);
		}
		throw new Error(locale + type + value);
	};
	const pattern = (options, at = date) => {
		const f = format(options);
		const h12 = f.resolvedOptions().hour12;
		return f.formatToParts(at).map((p) => letter(p, h12)).join("");
	};
	const widths = { weekday: { "": undefined, e: "short", E: "long" }, era: { "": undefined, G: "short" }, year: { "": undefined, y: "numeric" }, month: { "": undefined, M: "numeric", b: "short", B: "long" }, day: { "": undefined, d: "numeric" } };
	let all = [["", {}]];
	for (const [field, values] of Object.entries(widths)) {
		all = all.flatMap(([key, options]) => Object.entries(values).map(([k, v]) => [key + k, v ? { ...options, [field]: v } : options]));
	}
	for (const [key, options] of all) {
		if (!key || (key.includes("G") && !key.includes("y"))) continue;
		out(locale, "date " + key, pattern(options));
	}
	const early = new Date(Date.UTC(2003, 3, 5, 3, 6, 7));
	for (const hour12 of [true, false]) {
		const h = hour12 ? "h" : "H";
		out(locale, "time " + h, pattern({ hour: "numeric", hour12 }, early));
		out(locale, "time " + h + "m", pattern({ hour: "numeric", minute: "numeric", hour12 }, early));
		out(locale, "time " + h + "ms", pattern({ hour: "numeric", minute: "numeric", second: "numeric", hour12 }, early));
	}
	out(locale, "hour12", format({ hour: "numeric" }).resolvedOptions().hour12 ? 1 : 0);
	for (const style of ["full", "long", "medium", "short"]) {
		out(locale, "date " + style, pattern({ dateStyle: style }));
		out(locale, "time " + style, pattern({ timeStyle: style }, early));
		const both = pattern({ dateStyle: style, timeStyle: "short" }, early);
		const [before, after] = [pattern({ dateStyle: style }), pattern({ timeStyle: "short" }, early)];
		out(locale, "join " + style, both.slice(before.length, both.length - after.length).replaceAll("'", ""));
	}
	for (const [key, m] of [["M", "numeric"], ["b", "short"], ["B", "long"]]) {
		const fields = { year: "numeric", month: m, day: "numeric" };
		const time = { hour: "numeric", minute: "numeric" };
		const both = pattern({ ...fields, ...time }, early);
		out(locale, "join " + key, both.slice(pattern(fields).length, both.length - pattern(time, early).length).replaceAll("'", ""));
	}

	const number = new Intl.NumberFormat(locale).formatToParts(-1234567.5);
	out(locale, "minus", part(number, "minusSign"));
	out(locale, "decimal", part(number, "decimal"));
	out(locale, "group", part(number, "group"));
	out(locale, "grouped from", new Intl.NumberFormat(locale).format(1234).length > 4 ? 4 : 5);
	out(locale, "percent", new Intl.NumberFormat(locale, { style: "percent" }).format(0.07).replace("7", "0"));
	for (const code of ["USD", "EUR", "GBP", "JPY", "CHF", "CAD", "AUD", "CNY", "INR", "PLN", "SEK", "BRL", "KRW", "MXN"]) {
		const parts = new Intl.NumberFormat(locale, { style: "currency", currency: code }).formatToParts(1);
		const symbol = part(parts, "currency");
		if (symbol !== code) out(locale, "currency " + code, symbol);
	}
	for (const [key, code] of [["money", "EUR"], ["money code", "XTS"]]) {
		const options = { style: "currency", currency: code, maximumFractionDigits: 0 };
		const show = (n) => new Intl.NumberFormat(locale, options).formatToParts(n).map((p) => (p.type === "currency" ? "¤" : p.type === "integer" ? "0" : p.type === "minusSign" ? "-" : p.value)).join("");
		out(locale, key, show(1) + "|" + show(-1));
	}
	for (const type of ["conjunction", "disjunction", "unit"]) {
		for (const style of ["long", "short", "narrow"]) {
			const list = new Intl.ListFormat(locale, { type, style });
			const literals = (items) => list.formatToParts(items).filter((p) => p.type === "literal").map((p) => p.value);
			out(locale, `list ${type} ${style}`, [literals(["a", "b"])[0], ...literals(["a", "b", "c", "d"]).slice(1)].join("|"));
		}
	}

	// Patterns with a 0 for the number: the usual one, and what goes with other numbers.
	const rules = new Intl.PluralRules(locale);
	const shape = (parts) => parts.map((p) => (/integer|group|decimal|fraction/.test(p.type) ? "0" : p.value)).join("").replace(/0+/, "0");
	const plurals = (show, samples = [0, 1, 2, 3, 5, 11, 12, 22, 25, 1.5]) => {
		const { other, ...rest } = Object.fromEntries(samples.map((n) => [rules.select(n), show(n)]));
		if (show(1) !== (rest.one ?? other)) rest[1] = show(1);
		return [other, ...Object.entries(rest).filter(([, v]) => v !== other).map(([form, v]) => form + "=" + v)].join("|");
	};
	out(locale, "exponential", part(new Intl.NumberFormat(locale, { notation: "scientific" }).formatToParts(1), "exponentSeparator"));
	for (const display of ["short", "long"]) {
		const compact = new Intl.NumberFormat(locale, { notation: "compact", compactDisplay: display });
		const powers = Array.from({ length: 15 }, (_, i) => i + 4 - compact.formatToParts(2 * 10 ** (i + 3)).reduce((n, p) => n + (p.type === "integer" && p.value.length), 0));
		out(locale, "compact " + display, powers.join(" "));
		for (const power of new Set(powers)) {
			if (power === 0) continue;
			const samples = [1, 2, 3, 5, 11, 12, 22, 25, 1.5, 100, 1000].filter((n) => powers[Math.floor(Math.log10(n * 10 ** power) + 1e-9) - 3] === power);
			out(locale, `compact ${display} ${power}`, plurals((n) => shape(compact.formatToParts(n * 10 ** power)), samples));
		}
	}
	const unit = (unit, unitDisplay) => (n) => shape(new Intl.NumberFormat(locale, { style: "unit", unit, unitDisplay }).formatToParts(n));
	for (const name of units) styled(locale, "unit " + name, (style) => plurals(unit(name, style)));
	for (const name of per) styled(locale, "per " + name, (style) => unit("byte-per-" + name, style)(5).replace(unit("byte", style)(5), "0"));
	// With other units, 1 is the second one.
	styled(locale, "per", (style) => {
		const acre = unit("acre", style)(1).replace("0", "").trim();
		return unit("byte-per-acre", style)(5).replace(unit("byte", style)(5), "0").replace(acre, "1");
	});
	for (const span of spans) {
		styled(locale, "relative " + span, (style) => {
			const [always, auto] = ["always", "auto"].map((numeric) => new Intl.RelativeTimeFormat(locale, { style, numeric }));
			const words = [-2, -1, 0, 1, 2].map((n) => (auto.format(n, span) === always.format(n, span) ? "" : auto.format(n, span)));
			return [plurals((n) => shape(always.formatToParts(-n, span))), plurals((n) => shape(always.formatToParts(n, span))), words.join("|")].join(";");
		});
	}
}
