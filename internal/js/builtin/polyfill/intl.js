// Intl, with the languages of intl.txt. host has what Go does for it: data(locale, key),
// fields(time, zone), zone(), plural(…), collator(…), locales, ignored(option) and unknown(locale).
const { data, fields, locales } = host;
const english = "en-US";

// canonical returns a locale as it is written properly.
const canonical = (tag) => {
	if (typeof tag !== "string" && typeof tag !== "object") throw new TypeError("Incorrect locale information provided");
	tag = String(tag);
	if (!/^[a-z]{2,8}(-[a-z0-9]{1,8})*$/i.test(tag)) throw new RangeError("Incorrect locale information provided");
	return tag
		.split("-")
		.map((part, i) => {
			if (i === 0 || part.length !== 2) return /^[a-z]{4}$/i.test(part) && i === 1 ? part[0].toUpperCase() + part.slice(1).toLowerCase() : part.toLowerCase();
			return part.toUpperCase();
		})
		.join("-");
};

const canonicalList = (tags) => (tags === undefined ? [] : [typeof tags === "string" ? [tags] : Array.from(tags)].flat().map(canonical));

// known returns the locale whose data one uses; undefined if there are none for its language.
const known = (tag) => {
	const [language, ...rest] = tag.replace(/-u-.*/, "").split("-");
	const region = rest.find((part) => part.length === 2);
	if (locales.includes(language + "-" + region)) return language + "-" + region;
	if (language === "en") return region ? "en-GB" : english;
	return locales.includes(language) ? language : undefined;
};

const resolve = (tags) => {
	const list = canonicalList(tags);
	const locale = list.find(known);
	if (!locale && list.length > 0) host.unknown(list[0]);
	return locale ? { locale: locale.replace(/-u-.*/, ""), from: known(locale) } : { locale: english, from: english };
};

// option reads an option that must be one of some values.
const option = (options, name, values, otherwise) => {
	const value = options[name];
	if (value === undefined) return otherwise;
	if (!values.includes(String(value))) throw new RangeError(`Value ${value} out of range for Intl options property ${name}`);
	return String(value);
};

const count = (options, name, min, max, otherwise) => {
	const value = options[name];
	if (value === undefined) return otherwise;
	if (!(value >= min && value <= max)) throw new RangeError(name + " value is out of range.");
	return Math.floor(value);
};

// fixed lists the options of which only the default value is supported.
const fixed = {
	__proto__: null, roundingMode: "halfExpand", roundingIncrement: "1", roundingPriority: "auto", trailingZeroDisplay: "auto", currencySign: "standard",
	numberingSystem: "latn", calendar: "gregory", dayPeriod: "", caseFirst: "false", ignorePunctuation: "false",
};

const given = (options) => {
	if (options === null) throw new TypeError("Cannot convert undefined or null to object");
	for (const name in options) {
		if (name in fixed && String(options[name] ?? fixed[name]) !== fixed[name]) host.ignored(name);
	}
	return options === undefined ? {} : Object(options);
};

const text = (parts) => parts.map((part) => part.value).join("");
const compact = (object) => Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined));

// styled returns what there is in the style that is asked for, or else in the one before it.
const styles = ["long", "short", "narrow"];
const styled = (from, key, style) => {
	const values = (data(from, key) || data(english, key)).split("\t");
	return values.slice(0, styles.indexOf(style) + 1).findLast(Boolean);
};

// plural returns the pattern that goes with a number, of some such as "0 days|one=0 day".
const plural = (from, patterns, [integer, fraction]) => {
	const [other, ...rest] = patterns.split("|");
	if (rest.length === 0) return other;
	const of = (form) => rest.find((pattern) => pattern.startsWith(form + "="))?.slice(form.length + 1);
	return (integer === "1" && !fraction && of("1")) || (of(host.plural(from, "cardinal", integer, fraction)) ?? other);
};

// around puts a number where the 0 of a pattern is. The rest has a type, but for the space between.
const around = (pattern, number, type) => {
	const part = (type, value) => (value ? [{ type, value }] : []);
	const [before, after] = pattern.split("0");
	if (after === undefined) return part(type, pattern);
	const [name, rest] = [before.trimEnd(), after.trimStart()];
	return [...part(type, name), ...part("literal", before.slice(name.length)), ...number, ...part("literal", after.slice(0, after.length - rest.length)), ...part(type, rest)];
};

// callable makes a class that may be called without new, as the older ones of Intl.
const callable = (Class) => {
	const name = Class.name;
	const made = function (...args) {
		return Reflect.construct(Class, args, this instanceof made ? new.target : made); // goja has it of a constructor that calls this
	};
	Object.defineProperty(made, "name", { value: name, configurable: true });
	Object.defineProperty(made, "length", { value: 0, configurable: true });
	made.prototype = Class.prototype;
	Object.defineProperty(made.prototype, "constructor", { value: made, writable: true, configurable: true });
	return made;
};

const noFraction = ["JPY", "KRW", "VND", "CLP", "ISK", "UGX", "XAF", "XOF", "XPF", "PYG", "RWF", "KMF", "GNF", "DJF", "BIF", "VUV"];
const threeDigits = ["BHD", "IQD", "JOD", "KWD", "LYD", "OMR", "TND"];
const currencyDigits = (code) => (noFraction.includes(code) ? 0 : threeDigits.includes(code) ? 3 : 2);

// readDigits reads how many digits a number has.
const readDigits = (options, least, most) => {
	const digits = { minimumIntegerDigits: count(options, "minimumIntegerDigits", 1, 21, 1) };
	const min = count(options, "minimumFractionDigits", 0, 100);
	const max = count(options, "maximumFractionDigits", 0, 100);
	if (min > max) throw new RangeError("maximumFractionDigits value is out of range.");
	digits.minimumFractionDigits = min ?? Math.min(least, max ?? least);
	digits.maximumFractionDigits = max ?? Math.max(most, digits.minimumFractionDigits);
	const most21 = count(options, "maximumSignificantDigits", 1, 21);
	const least21 = count(options, "minimumSignificantDigits", 1, most21 ?? 21);
	if (most21 || least21) {
		delete digits.minimumFractionDigits;
		delete digits.maximumFractionDigits;
		digits.minimumSignificantDigits = least21 ?? 1;
		digits.maximumSignificantDigits = most21 ?? 21;
	}
	return digits;
};

// readCompactDigits does it for compact numbers, which have two digits or are whole.
const readCompactDigits = (options) => {
	if (Object.keys(options).some((name) => /(Fraction|Significant)Digits$/.test(name) && options[name] !== undefined)) return readDigits(options, 0, 0);
	return { ...readDigits(options, 0, 0), minimumSignificantDigits: 1, maximumSignificantDigits: 2, roundingPriority: "morePrecision" };
};

const isUnit = (name) => data(english, "unit " + name) !== "" || (/^[a-z-]+-per-[a-z-]+$/.test(name) && name.split("-per-").every((unit) => data(english, "unit " + unit)));

// decimal writes a number that is not negative, times a power of ten: [integer, fraction].
const decimal = (x, power, o) => {
	const [mantissa, exponent = "0"] = String(x).split("e");
	const [whole, rest = ""] = mantissa.split(".");
	let digits = whole + rest;
	let point = whole.length + Number(exponent) + power;
	const zeros = digits.search(/[^0]/);
	if (zeros < 0) digits = "";
	else digits = digits.slice(zeros);
	point = digits ? point - Math.max(zeros, 0) : 1;
	const keep = o.maximumSignificantDigits ?? point + o.maximumFractionDigits;
	if (keep < digits.length) {
		const up = keep >= 0 && digits[keep] >= "5";
		digits = digits.slice(0, Math.max(keep, 0));
		if (up) {
			const nines = digits.length - digits.search(/9*$/);
			const head = digits.slice(0, digits.length - nines);
			if (head) digits = head.slice(0, -1) + (Number(head.at(-1)) + 1);
			else {
				digits = "1";
				point++;
			}
		}
	}
	digits = digits.replace(/0+$/, "");
	const integer = point > 0 ? digits.slice(0, point).padEnd(point, "0") : "0";
	let fraction = point > 0 ? digits.slice(point) : digits && "0".repeat(-point) + digits;
	const significant = integer === "0" ? fraction.replace(/^0+/, "").length || 1 : integer.length + fraction.length;
	const least = o.minimumSignificantDigits ? fraction.length + Math.max(0, o.minimumSignificantDigits - significant) : o.minimumFractionDigits;
	return [integer.padStart(o.minimumIntegerDigits, "0"), fraction.padEnd(least, "0")];
};

const NumberFormat = callable(
	class NumberFormat {
		#options;
		#from;
		#format;
		constructor(tags, given0) {
			const options = given(given0);
			const { locale, from } = resolve(tags);
			const style = option(options, "style", ["decimal", "percent", "currency", "unit"], "decimal");
			const currency = options.currency === undefined ? undefined : String(options.currency).toUpperCase();
			if (currency !== undefined && !/^[A-Z]{3}$/.test(currency)) throw new RangeError("Invalid currency code : " + options.currency);
			if (style === "currency" && !currency) throw new TypeError("Currency code is required with currency style.");
			if (style === "unit" && !options.unit) throw new TypeError("Required unit is missing for unit style.");
			if (options.unit !== undefined && !isUnit(String(options.unit))) throw new RangeError(`Invalid unit argument for Intl.NumberFormat() '${options.unit}'`);
			const notation = option(options, "notation", ["standard", "scientific", "engineering", "compact"], "standard");
			const fraction = style === "currency" ? currencyDigits(currency) : 0;
			this.#from = from;
			this.#options = {
				locale,
				numberingSystem: "latn",
				style,
				currency: style === "currency" ? currency : undefined,
				currencyDisplay: style === "currency" ? option(options, "currencyDisplay", ["symbol", "narrowSymbol", "code", "name"], "symbol") : undefined,
				unit: style === "unit" ? String(options.unit) : undefined,
				unitDisplay: style === "unit" ? option(options, "unitDisplay", styles, "short") : undefined,
				...(notation === "compact" ? readCompactDigits(options) : readDigits(options, notation === "standard" ? fraction : 0, style === "decimal" || style === "unit" ? 3 : fraction)),
				useGrouping: options.useGrouping === false || options.useGrouping === "false" ? false : notation === "compact" ? "min2" : "auto",
				notation,
				compactDisplay: notation === "compact" ? option(options, "compactDisplay", ["short", "long"], "short") : undefined,
				signDisplay: option(options, "signDisplay", ["auto", "never", "always", "exceptZero", "negative"], "auto"),
			};
		}
		get format() {
			return (this.#format ??= (x) => text(this.formatToParts(x)));
		}
		formatToParts(x) {
			const o = this.#options;
			const value = typeof x === "bigint" ? x : Number(x);
			const negative = value < 0 || Object.is(value, -0);
			const [number, digits] = this.#number(typeof value === "bigint" ? String(value).replace("-", "") : Math.abs(value));
			const zero = number.every((part) => !/[1-9∞]/.test(part.value));
			let sign = negative ? "-" : "";
			if (o.signDisplay === "always" || (o.signDisplay === "exceptZero" && !zero)) sign = negative ? "-" : "+";
			if (o.signDisplay === "never" || (zero && (o.signDisplay === "exceptZero" || o.signDisplay === "negative"))) sign = "";
			const parts = [];
			const add = (type, s) => (parts.at(-1)?.type === "literal" && type === "literal" ? (parts.at(-1).value += s) : parts.push({ type, value: s }));
			for (const c of this.#pattern(sign !== "")) {
				if (c === "0") parts.push(...number);
				else if (c === "-") add(sign === "-" ? "minusSign" : "plusSign", sign === "-" ? data(this.#from, "minus") : sign);
				else if (c === "%") add("percentSign", "%");
				else if (c === "¤") add("currency", this.#symbol());
				else add("literal", c);
			}
			return o.style === "unit" ? around(this.#unit(digits), parts, "unit") : parts;
		}
		#unit(digits) {
			const { unit, unitDisplay } = this.#options;
			const pattern = (name, number) => plural(this.#from, styled(this.#from, "unit " + name, unitDisplay), number);
			if (data(english, "unit " + unit)) return pattern(unit, digits);
			const [what, by] = unit.split("-per-");
			const per = data(english, "per " + by) ? styled(this.#from, "per " + by, unitDisplay) : styled(this.#from, "per", unitDisplay).replace("1", pattern(by, ["1", ""]).replace("0", "").trim());
			return per.replace("0", pattern(what, digits));
		}
		#symbol() {
			const { currency, currencyDisplay } = this.#options;
			const symbol = data(this.#from, "currency " + currency) || currency;
			if (currencyDisplay === "narrowSymbol") return symbol.replace(/^[A-Z]+(?=[^A-Z])|(?<=[^A-Z])[A-Z]+$/, "");
			return currencyDisplay === "symbol" ? symbol : currency;
		}
		#pattern(signed) {
			const s = signed ? "-" : "";
			switch (this.#options.style) {
				case "percent":
					return s + data(this.#from, "percent");
				case "currency":
					return data(this.#from, /^[A-Z]+$/.test(this.#symbol()) ? "money code" : "money").split("|")[signed ? 1 : 0];
			}
			return s + "0";
		}
		// #number returns the parts of a number, and its digits before and behind the point.
		#number(x) {
			const o = this.#options;
			if (Number.isNaN(x)) return [[{ type: "nan", value: "NaN" }], ["0", ""]];
			if (x === Infinity) return [[{ type: "infinity", value: "∞" }], ["0", ""]];
			const [integer, fraction, power] = this.#scaled(x);
			const parts = [];
			const from = o.useGrouping === "min2" ? 5 : Number(data(this.#from, "grouped from"));
			const first = o.useGrouping && integer.length >= from ? integer.length % 3 || 3 : integer.length;
			parts.push({ type: "integer", value: integer.slice(0, first) });
			for (let i = first; i < integer.length; i += 3) {
				parts.push({ type: "group", value: data(this.#from, "group") }, { type: "integer", value: integer.slice(i, i + 3) });
			}
			if (fraction) parts.push({ type: "decimal", value: data(this.#from, "decimal") }, { type: "fraction", value: fraction });
			const digits = [integer, fraction];
			if (o.notation === "compact") {
				const pattern = power && data(this.#from, `compact ${o.compactDisplay} ${power}`);
				return [pattern ? around(plural(this.#from, pattern, digits), parts, "compact") : parts, digits];
			}
			if (o.notation !== "standard") {
				parts.push({ type: "exponentSeparator", value: data(this.#from, "exponential") });
				if (power < 0) parts.push({ type: "exponentMinusSign", value: data(this.#from, "minus") });
				parts.push({ type: "exponentInteger", value: String(Math.abs(power)) });
			}
			return [parts, digits];
		}
		// #scaled returns the digits of a number, and the power of ten that they are short of.
		#scaled(x) {
			const o = this.#options;
			const shift = o.style === "percent" ? 2 : 0;
			if (o.notation === "standard") return [...decimal(x, shift, o), 0];
			const magnitude = Number(x) === 0 ? 0 : Number(Number(x).toExponential().split("e")[1]) + shift;
			const scale = (power) => {
				let digits = o;
				if (o.roundingPriority && magnitude > power) digits = { ...o, minimumSignificantDigits: undefined, maximumSignificantDigits: undefined };
				return [...decimal(x, shift - power, digits), power];
			};
			const scaled = scale(this.#power(magnitude));
			const rounded = scaled[0].replace(/^0+/, "").length > Math.max(0, magnitude - scaled[2]) + 1; // 999,999 is 1M, not 1000K
			return rounded ? scale(this.#power(magnitude + 1)) : scaled;
		}
		#power(magnitude) {
			const { notation, compactDisplay } = this.#options;
			if (notation === "scientific") return magnitude;
			if (notation === "engineering") return Math.floor(magnitude / 3) * 3;
			return magnitude < 3 ? 0 : Number(data(this.#from, "compact " + compactDisplay).split(" ")[Math.min(magnitude, 17) - 3]);
		}
		resolvedOptions() {
			return compact(this.#options);
		}
	},
);

// The fields of dates, as the keys of intl.txt have them, in their order.
const dateKeys = { weekday: { short: "e", narrow: "e", long: "E" }, era: { short: "G", narrow: "G", long: "G" }, year: { numeric: "y", "2-digit": "y" }, month: { numeric: "M", "2-digit": "M", short: "b", narrow: "b", long: "B" }, day: { numeric: "d", "2-digit": "d" } };
const timeFields = ["hour", "minute", "second"];
const partTypes = { E: "weekday", c: "weekday", G: "era", y: "year", M: "month", L: "month", d: "day", h: "hour", H: "hour", m: "minute", s: "second", S: "fractionalSecond", a: "dayPeriod", z: "timeZoneName" };
const widths = { 3: "short", 4: "long", 5: "narrow" };

// widen gives a field of a pattern the width that was asked for.
const widen = (pattern, letters, width) => pattern.replace(new RegExp("'[^']*'|[" + letters + "]+", "g"), (token) => (token[0] === "'" ? token : width(token)));

const DateTimeFormat = callable(
	class DateTimeFormat {
		#options;
		#from;
		#format;
		#pattern;
		constructor(tags, given0, needs = "any") {
			const options = given(given0);
			const { locale, from } = resolve(tags);
			this.#from = from;
			const timeZone = options.timeZone === undefined ? host.zone() : String(options.timeZone);
			fields(0, timeZone);
			const o = { locale, calendar: "gregory", numberingSystem: "latn", timeZone: /^(utc|gmt|etc\/utc)$/i.test(timeZone) ? "UTC" : timeZone };
			for (const name in dateKeys) o[name] = option(options, name, Object.keys(dateKeys[name]));
			for (const name of timeFields) o[name] = option(options, name, ["numeric", "2-digit"]);
			o.fractionalSecondDigits = count(options, "fractionalSecondDigits", 1, 3);
			o.timeZoneName = option(options, "timeZoneName", ["short", "long", "shortOffset", "longOffset", "shortGeneric", "longGeneric"]);
			const styles = ["full", "long", "medium", "short"];
			o.dateStyle = option(options, "dateStyle", styles);
			o.timeStyle = option(options, "timeStyle", styles);
			const dated = Object.keys(dateKeys).some((name) => name !== "era" && o[name]);
			const timed = timeFields.some((name) => o[name]) || o.fractionalSecondDigits;
			if (o.dateStyle || o.timeStyle) {
				if (dated || timed) throw new TypeError("Can't set option " + [...Object.keys(dateKeys), ...timeFields].find((name) => o[name]) + " when " + (o.dateStyle ? "dateStyle" : "timeStyle") + " is used");
			} else {
				const none = !dated && !timed;
				if (needs === "date" ? !dated : none && needs !== "time") o.year = o.month = o.day = "numeric";
				if (needs === "time" ? !timed : none && needs === "all") o.hour = o.minute = o.second = "numeric";
			}
			if (o.hour || o.timeStyle) {
				const cycle = option(options, "hourCycle", ["h11", "h12", "h23", "h24"]);
				const hour12 = options.hour12 === undefined ? (cycle ? cycle === "h11" || cycle === "h12" : data(from, "hour12") === "1") : Boolean(options.hour12);
				o.hourCycle = hour12 ? "h12" : "h23";
				o.hour12 = hour12;
			}
			this.#options = o;
			this.#pattern = this.#date() + this.#join() + this.#time();
		}
		#date() {
			const o = this.#options;
			if (o.dateStyle) return data(this.#from, "date " + o.dateStyle);
			const key = Object.keys(dateKeys).map((name) => (o[name] ? dateKeys[name][o[name]] : "")).join("");
			let pattern = key === "G" ? data(this.#from, "date GyMd") : key && data(this.#from, "date " + key);
			if (o.year === "2-digit") pattern = widen(pattern, "y", () => "yy");
			if (o.month === "2-digit") pattern = widen(pattern, "M", () => "MM");
			if (o.day === "2-digit") pattern = widen(pattern, "d", () => "dd");
			if (o.month === "narrow") pattern = widen(pattern, "ML", (t) => (key === "b" ? "L" : t[0]).repeat(5));
			if (o.weekday === "narrow") pattern = widen(pattern, "Ec", (t) => t[0].repeat(5));
			return pattern;
		}
		#time() {
			const o = this.#options;
			let pattern = "";
			if (o.timeStyle) {
				pattern = data(this.#from, "time " + o.timeStyle);
				if (o.hour12 !== (data(this.#from, "hour12") === "1")) {
					const zone = /[(' ]*z.*$/.exec(pattern)?.[0] ?? "";
					pattern = data(this.#from, "time " + (o.hour12 ? "h" : "H") + (o.timeStyle === "short" ? "m" : "ms")) + zone;
				}
				return pattern;
			}
			if (o.hour) {
				pattern = data(this.#from, "time " + (o.hour12 ? "h" : "H") + (o.minute || o.second ? "m" : "") + (o.second ? "s" : ""));
				if (o.hour === "2-digit") pattern = widen(pattern, "hH", (t) => t[0] + t[0]);
			} else if (o.minute || o.second) {
				pattern = [o.minute && (o.second ? "mm" : "m"), o.second && (o.minute ? "ss" : "s")].filter(Boolean).join("':'");
			}
			if (o.fractionalSecondDigits) {
				const fraction = "S".repeat(o.fractionalSecondDigits);
				pattern = o.second ? widen(pattern, "s", (t) => t + "'" + data(this.#from, "decimal") + "'" + fraction) : pattern + fraction;
			}
			if (o.timeZoneName) pattern += pattern ? "' 'z" : "z";
			return pattern;
		}
		#join() {
			const o = this.#options;
			if (o.dateStyle && o.timeStyle) return "'" + data(this.#from, "join " + o.dateStyle) + "'";
			const dated = o.dateStyle || Object.keys(dateKeys).some((name) => o[name]);
			const timed = o.timeStyle || o.hour || o.minute || o.second || o.fractionalSecondDigits || o.timeZoneName;
			return dated && timed ? "'" + (o.hour ? data(this.#from, "join " + dateKeys.month[o.month ?? "numeric"]) : ", ") + "'" : "";
		}
		get format() {
			return (this.#format ??= (date) => text(this.formatToParts(date)));
		}
		formatToParts(date) {
			const time = date === undefined ? Date.now() : Number(date);
			if (!(Math.abs(time) <= 8.64e15)) throw new RangeError("Invalid time value");
			const at = fields(Math.floor(time), this.#options.timeZone);
			const parts = [];
			for (const [token, literal] of this.#pattern.matchAll(/'([^']*)'|(.)\2*/g)) {
				if (literal !== undefined) {
					if (literal) parts.at(-1)?.type === "literal" ? (parts.at(-1).value += literal) : parts.push({ type: "literal", value: literal });
				} else parts.push({ type: partTypes[token[0]], value: this.#field(token, at) });
			}
			return parts;
		}
		#field(token, [year, month, day, weekday, hour, minute, second, millisecond, offset, zone]) {
			const n = token.length;
			const names = (key, i) => (data(this.#from, key + widths[n]) || data(this.#from, (key === "c" ? "E" : "M") + widths[n])).split("|")[i];
			const padded = (x) => String(x).padStart(n, "0");
			switch (token[0]) {
				case "E":
				case "c":
					return names(token[0], weekday);
				case "G":
					return year > 0 ? data(this.#from, "era") : "BC";
				case "y":
					year = year > 0 ? year : 1 - year;
					return n === 2 ? String(year % 100).padStart(2, "0") : String(year);
				case "M":
				case "L":
					return n > 2 ? names(token[0], month - 1) : padded(month);
				case "d":
					return padded(day);
				case "h":
					return padded(hour % 12 || 12);
				case "H":
					return padded(hour);
				case "m":
					return padded(minute);
				case "s":
					return padded(second);
				case "S":
					return String(millisecond).padStart(3, "0").slice(0, n);
				case "a":
					return data(this.#from, "periods").split("|")[hour < 12 ? 0 : 1];
			}
			return this.#zone(offset, zone);
		}
		#zone(offset, zone) {
			const { timeZone, timeZoneName, timeStyle } = this.#options;
			const long = timeZoneName === "longOffset";
			if (timeZone === "UTC" && !timeZoneName?.endsWith("Offset")) return timeZoneName === "long" || timeStyle === "full" ? (this.#from.startsWith("en") ? "Coordinated Universal Time" : "UTC") : "UTC";
			if (this.#from === english && /^America\/|^US\//.test(timeZone) && /^[A-Z]+$/.test(zone) && !timeZoneName?.endsWith("Offset")) return zone;
			if (offset === 0) return "GMT";
			const hours = Math.floor(Math.abs(offset) / 60);
			const minutes = Math.abs(offset) % 60;
			return "GMT" + (offset < 0 ? "-" : "+") + (long ? String(hours).padStart(2, "0") : hours) + (long || minutes ? ":" + String(minutes).padStart(2, "0") : "");
		}
		formatRange(from, to) {
			const [a, b] = [this.format(from), this.format(to)];
			return a === b ? a : a + " – " + b;
		}
		resolvedOptions() {
			return compact(this.#options);
		}
	},
);

class PluralRules {
	#options;
	#from;
	constructor(tags, given0) {
		const options = given(given0);
		const { locale, from } = resolve(tags);
		this.#from = from;
		this.#options = { locale, type: option(options, "type", ["cardinal", "ordinal"], "cardinal"), ...readDigits(options, 0, 3) };
	}
	select(x) {
		x = Math.abs(Number(x));
		if (!Number.isFinite(x)) return "other";
		const [integer, fraction] = decimal(x, 0, this.#options);
		return host.plural(this.#from, this.#options.type, integer, fraction);
	}
	resolvedOptions() {
		return { ...this.#options };
	}
}

const Collator = callable(
	class Collator {
		#options;
		#compare;
		constructor(tags, given0) {
			const options = given(given0);
			const { locale } = resolve(tags);
			this.#options = {
				locale,
				usage: option(options, "usage", ["sort", "search"], "sort"),
				sensitivity: option(options, "sensitivity", ["base", "accent", "case", "variant"], "variant"),
				ignorePunctuation: Boolean(options.ignorePunctuation),
				collation: "default",
				numeric: Boolean(options.numeric ?? /-u(-\w+)*-kn(-true)?(?=-\w\w(-|$)|$)/.test(canonicalList(tags)[0] ?? "")),
				caseFirst: option(options, "caseFirst", ["upper", "lower", "false"], "false"),
			};
		}
		get compare() {
			return (this.#compare ??= host.collator(this.#options.locale, this.#options.sensitivity, this.#options.numeric));
		}
		resolvedOptions() {
			return { ...this.#options };
		}
	},
);

class ListFormat {
	#options;
	#literals;
	constructor(tags, given0) {
		const options = given(given0);
		const { locale, from } = resolve(tags);
		const type = option(options, "type", ["conjunction", "disjunction", "unit"], "conjunction");
		const style = option(options, "style", ["long", "short", "narrow"], "long");
		this.#options = { locale, type, style };
		this.#literals = data(from, `list ${type} ${style}`).split("|");
	}
	format(list) {
		return text(this.formatToParts(list));
	}
	formatToParts(list) {
		const items = list === undefined ? [] : Array.from(list);
		const [pair, middle, last] = this.#literals;
		return items.flatMap((value, i) => {
			if (typeof value !== "string") throw new TypeError("Iterable yielded " + String(value) + " which is not a string");
			const element = { type: "element", value };
			if (i === 0) return [element];
			return [{ type: "literal", value: items.length === 2 ? pair : i === items.length - 1 ? last : middle }, element];
		});
	}
	resolvedOptions() {
		return { ...this.#options };
	}
}

class RelativeTimeFormat {
	#options;
	#from;
	#number;
	constructor(tags, given0) {
		const options = given(given0);
		const { locale, from } = resolve(tags);
		this.#from = from;
		this.#options = { locale, style: option(options, "style", styles, "long"), numeric: option(options, "numeric", ["always", "auto"], "always"), numberingSystem: "latn" };
		this.#number = new NumberFormat(locale);
	}
	format(value, unit) {
		return text(this.formatToParts(value, unit));
	}
	formatToParts(value, unit) {
		value = Number(value);
		if (!Number.isFinite(value)) throw new RangeError("Value need to be finite number for Intl.RelativeTimeFormat.prototype.format()");
		const name = String(unit).replace(/s$/, "");
		if (!data(english, "relative " + name)) throw new RangeError(`Invalid unit argument for format() '${unit}'`);
		const [past, future, words] = styled(this.#from, "relative " + name, this.#options.style).split(";");
		const word = this.#options.numeric === "auto" && words.split("|")[value + 2];
		if (word) return [{ type: "literal", value: word }];
		const parts = this.#number.formatToParts(Math.abs(value));
		const digits = ["integer", "fraction"].map((type) => text(parts.filter((part) => part.type === type)));
		const pattern = plural(this.#from, value < 0 || Object.is(value, -0) ? past : future, digits);
		const [before, after] = pattern.split("0");
		const literal = (value) => (value ? [{ type: "literal", value }] : []);
		return after === undefined ? literal(before) : [...literal(before), ...parts.map((part) => ({ ...part, unit: name })), ...literal(after)];
	}
	resolvedOptions() {
		return { ...this.#options };
	}
}

const Intl = {};
const define = (on, name, value) => Object.defineProperty(on, name, { value, writable: true, configurable: true });
for (const [name, Class] of Object.entries({ NumberFormat, DateTimeFormat, PluralRules, Collator, ListFormat, RelativeTimeFormat })) {
	define(Intl, name, Class);
	define(Class, "supportedLocalesOf", (tags) => canonicalList(tags).filter(known));
	Object.defineProperty(Class.prototype, Symbol.toStringTag, { value: "Intl." + name, configurable: true });
}
define(Intl, "getCanonicalLocales", (tags) => [...new Set(canonicalList(tags))]);
Object.defineProperty(Intl, Symbol.toStringTag, { value: "Intl", configurable: true });
return Intl;
