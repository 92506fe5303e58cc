package js

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestIntl has what Node.js says.
func TestIntl(t *testing.T) {
	evalAll(t, map[string][2]string{
		"numbers": {
			`const all = (x, o, ls = ['en-US', 'de', 'fr', 'es', 'pl', 'ja', 'pt', 'sv']) => ls.map(l => new Intl.NumberFormat(l, o).format(x)).join('|');return all(1234.5678) + all(-1234567.891) + all(0.5) + all(1e21) + all(1e-7) + all(-0) + all(NaN) + all(-Infinity) + all(12345678901234567890n)`,
			"1,234.568|1.234,568|1 234,568|1234,568|1234,568|1,234.568|1.234,568|1 234,568-1,234,567.891|-1.234.567,891|-1 234 567,891|-1.234.567,891|-1 234 567,891|-1,234,567.891|-1.234.567,891|−1 234 567,8910.5|0,5|0,5|0,5|0,5|0.5|0,5|0,51,000,000,000,000,000,000,000|1.000.000.000.000.000.000.000|1 000 000 000 000 000 000 000|1.000.000.000.000.000.000.000|1 000 000 000 000 000 000 000|1,000,000,000,000,000,000,000|1.000.000.000.000.000.000.000|1 000 000 000 000 000 000 0000|0|0|0|0|0|0|0-0|-0|-0|-0|-0|-0|-0|−0NaN|NaN|NaN|NaN|NaN|NaN|NaN|NaN-∞|-∞|-∞|-∞|-∞|-∞|-∞|−∞12,345,678,901,234,567,890|12.345.678.901.234.567.890|12 345 678 901 234 567 890|12.345.678.901.234.567.890|12 345 678 901 234 567 890|12,345,678,901,234,567,890|12.345.678.901.234.567.890|12 345 678 901 234 567 890",
		},
		"digits": {
			`const all = (x, o, ls = ['en-US', 'de', 'fr', 'es', 'pl', 'ja', 'pt', 'sv']) => ls.map(l => new Intl.NumberFormat(l, o).format(x)).join('|');return [[1.005, { maximumFractionDigits: 2 }], [2.5, { maximumFractionDigits: 0 }], [1, { minimumFractionDigits: 2 }], [999.999, { maximumFractionDigits: 2 }], [0.00049, {}], [0.0005, {}], [5, { minimumIntegerDigits: 2 }], [123456, { maximumSignificantDigits: 3 }], [0.0012345, { maximumSignificantDigits: 3 }], [5, { minimumSignificantDigits: 3 }], [99.95, { maximumSignificantDigits: 3 }], [1234, { useGrouping: false }], [12345.6, { minimumFractionDigits: 2, maximumFractionDigits: 4 }], [0, { minimumSignificantDigits: 2 }]].map(([x, o]) => all(x, o, ["en-US"])).join(" ")`,
			"1.01 3 1.00 1,000 0 0.001 05 123,000 0.00123 5.00 100 1234 12,345.60 0.0",
		},
		"signs": {
			`const all = (x, o, ls = ['en-US', 'de', 'fr', 'es', 'pl', 'ja', 'pt', 'sv']) => ls.map(l => new Intl.NumberFormat(l, o).format(x)).join('|');return ["always", "never", "exceptZero", "negative"].map(signDisplay => [5, -5, 0, -0].map(x => all(x, { signDisplay }, ["en-US"])).join()).join(" ") + all(-5, { style: "currency", currency: "USD", signDisplay: "always" }) + all(5, { style: "percent", signDisplay: "always" }, ["de"])`,
			"+5,-5,+0,-0 5,5,0,0 +5,-5,0,0 5,-5,0,0-$5.00|-5,00 $|-5,00 $US|-5,00 US$|-5,00 USD|-$5.00|-US$ 5,00|−5,00 US$+500 %",
		},
		"percent": {
			`const all = (x, o, ls = ['en-US', 'de', 'fr', 'es', 'pl', 'ja', 'pt', 'sv']) => ls.map(l => new Intl.NumberFormat(l, o).format(x)).join('|');return all(0.256, { style: "percent" }) + all(-0.256, { style: "percent", maximumFractionDigits: 1 })`,
			"26%|26 %|26 %|26 %|26%|26%|26%|26 %-25.6%|-25,6 %|-25,6 %|-25,6 %|-25,6%|-25.6%|-25,6%|−25,6 %",
		},
		//nolint:dupword // languages agree
		"currencies": {
			`const all = (x, o, ls = ['en-US', 'de', 'fr', 'es', 'pl', 'ja', 'pt', 'sv']) => ls.map(l => new Intl.NumberFormat(l, o).format(x)).join('|');return all(1234.5, { style: "currency", currency: "EUR" }) + all(-1234.5, { style: "currency", currency: "USD" }) + all(1234.5, { style: "currency", currency: "jpy" }) + all(5, { style: "currency", currency: "CHF" }) + all(5, { style: "currency", currency: "CAD", currencyDisplay: "narrowSymbol" }, ["en-US"]) + all(5, { style: "currency", currency: "USD", currencyDisplay: "code", minimumFractionDigits: 0 })`,
			"€1,234.50|1.234,50 €|1 234,50 €|1234,50 €|1234,50 €|€1,234.50|€ 1.234,50|1 234,50 €-$1,234.50|-1.234,50 $|-1 234,50 $US|-1234,50 US$|-1234,50 USD|-$1,234.50|-US$ 1.234,50|−1 234,50 US$¥1,235|1.235 ¥|1 235 JPY|1235 JPY|1235 JPY|￥1,235|JP¥ 1.235|1 235 JPYCHF 5.00|5,00 CHF|5,00 CHF|5,00 CHF|5,00 CHF|CHF 5.00|CHF 5,00|5,00 CHF$5.00USD 5|5 USD|5 USD|5 USD|5 USD|USD 5|USD 5|5 USD",
		},
		"parts of a number": {
			`return JSON.stringify(new Intl.NumberFormat("de", { style: "currency", currency: "EUR" }).formatToParts(-1234.5))`,
			"[{\"type\":\"minusSign\",\"value\":\"-\"},{\"type\":\"integer\",\"value\":\"1\"},{\"type\":\"group\",\"value\":\".\"},{\"type\":\"integer\",\"value\":\"234\"},{\"type\":\"decimal\",\"value\":\",\"},{\"type\":\"fraction\",\"value\":\"50\"},{\"type\":\"literal\",\"value\":\" \"},{\"type\":\"currency\",\"value\":\"€\"}]",
		},
		"methods of numbers": {
			`return [(1234.5).toLocaleString(), (1234.5).toLocaleString("de-DE", { minimumFractionDigits: 2 }), (1234567n).toLocaleString("en-US"), [1234.5, null, 2].toLocaleString("en-US"), (0.5).toLocaleString("de-DE", { style: "percent" }), new Intl.NumberFormat("en-US", {}).format("1234.5")].join("|")`,
			"1,234.5|1.234,50|1,234,567|1,234.5,,2|50 %|1,234.5",
		},
		"errors": {
			`const e = f => { try { return String(f()) } catch (x) { return x.name } };return [() => new Intl.NumberFormat("x"), () => new Intl.NumberFormat("en", { style: "no" }), () => new Intl.NumberFormat("en", { style: "currency" }), () => new Intl.NumberFormat("en", { maximumFractionDigits: 101 }), () => new Intl.NumberFormat("en", { minimumFractionDigits: 5, maximumFractionDigits: 2 }), () => new Intl.DateTimeFormat("en", { timeZone: "No/Where" }), () => new Intl.DateTimeFormat("en").format(NaN), () => new Date(NaN).toLocaleString(), () => Intl.PluralRules("en"), () => new Intl.DateTimeFormat("en", { dateStyle: "short", year: "numeric" }), () => new Intl.ListFormat("en").format([1]), () => (5).toLocaleString("en_US"), () => Intl.NumberFormat("en").format(5)].map(e).join()`,
			"RangeError,RangeError,TypeError,RangeError,RangeError,RangeError,RangeError,Invalid Date,TypeError,TypeError,TypeError,RangeError,5",
		},
		"dates": {
			`const d = new Date(Date.UTC(2024, 1, 9, 15, 4, 5, 67)), all = (o, ls = ['en-US', 'en-GB', 'de', 'fr-FR', 'es', 'ja', 'pl', 'sv', 'en-CA']) => ls.map(l => new Intl.DateTimeFormat(l, { timeZone: 'UTC', ...o }).format(d)).join('|');return [all({}), all({ dateStyle: "full" }), all({ dateStyle: "long" }), all({ dateStyle: "medium" }), all({ dateStyle: "short" })].join(" # ")`,
			"2/9/2024|09/02/2024|9.2.2024|09/02/2024|9/2/2024|2024/2/9|9.02.2024|2024-02-09|2024-02-09 # Friday, February 9, 2024|Friday, 9 February 2024|Freitag, 9. Februar 2024|vendredi 9 février 2024|viernes, 9 de febrero de 2024|2024年2月9日金曜日|piątek, 9 lutego 2024|fredag 9 februari 2024|Friday, February 9, 2024 # February 9, 2024|9 February 2024|9. Februar 2024|9 février 2024|9 de febrero de 2024|2024年2月9日|9 lutego 2024|9 februari 2024|February 9, 2024 # Feb 9, 2024|9 Feb 2024|09.02.2024|9 févr. 2024|9 feb 2024|2024/02/09|9 lut 2024|9 feb. 2024|Feb 9, 2024 # 2/9/24|09/02/2024|09.02.24|09/02/2024|9/2/24|2024/02/09|9.02.2024|2024-02-09|2024-02-09",
		},
		"dates by their fields": {
			`const d = new Date(Date.UTC(2024, 1, 9, 15, 4, 5, 67)), all = (o, ls = ['en-US', 'en-GB', 'de', 'fr-FR', 'es', 'ja', 'pl', 'sv', 'en-CA']) => ls.map(l => new Intl.DateTimeFormat(l, { timeZone: 'UTC', ...o }).format(d)).join('|');return [{ month: "long" }, { weekday: "long" }, { year: "numeric", month: "long" }, { weekday: "short", day: "numeric", month: "short" }, { year: "numeric", month: "2-digit", day: "2-digit" }, { year: "2-digit", month: "numeric", day: "numeric" }, { weekday: "long", year: "numeric", month: "long", day: "numeric" }, { month: "narrow" }, { day: "2-digit" }].map(o => all(o)).join(" # ")`,
			"February|February|Februar|février|febrero|2月|luty|februari|February # Friday|Friday|Freitag|vendredi|viernes|金曜日|piątek|fredag|Friday # February 2024|February 2024|Februar 2024|février 2024|febrero de 2024|2024年2月|luty 2024|februari 2024|February 2024 # Fri, Feb 9|Fri 9 Feb|Fr., 9. Feb.|ven. 9 févr.|vie, 9 feb|2月9日(金)|pt., 9 lut|fre 9 feb.|Fri, Feb 9 # 02/09/2024|09/02/2024|09.02.2024|09/02/2024|09/02/2024|2024/02/09|09.02.2024|2024-02-09|2024-02-09 # 2/9/24|09/02/24|9.2.24|09/02/24|9/2/24|24/2/9|9.02.24|24-02-09|24-02-09 # Friday, February 9, 2024|Friday, 9 February 2024|Freitag, 9. Februar 2024|vendredi 9 février 2024|viernes, 9 de febrero de 2024|2024年2月9日金曜日|piątek, 9 lutego 2024|fredag 9 februari 2024|Friday, February 9, 2024 # F|F|F|F|F|2月|L|F|F # 09|09|09|09|09|09日|09|09|09",
		},
		//nolint:dupword // languages agree
		"times": {
			`const d = new Date(Date.UTC(2024, 1, 9, 15, 4, 5, 67)), all = (o, ls = ['en-US', 'en-GB', 'de', 'fr-FR', 'es', 'ja', 'pl', 'sv', 'en-CA']) => ls.map(l => new Intl.DateTimeFormat(l, { timeZone: 'UTC', ...o }).format(d)).join('|');return [all({ timeStyle: "short" }), all({ timeStyle: "medium" }), all({ timeStyle: "long" }), all({ hour: "numeric" }, ["en-US", "en-GB", "es"]), all({ hour: "2-digit", minute: "2-digit" }), all({ hour: "numeric", minute: "numeric", hour12: false }), all({ hour: "numeric", minute: "2-digit", hour12: true }, ["en-US", "en-GB"]), all({ minute: "2-digit", second: "2-digit" }), all({ hour: "numeric", minute: "numeric", second: "numeric", fractionalSecondDigits: 3 }, ["en-US", "de"])].join(" # ")`,
			"3:04 PM|15:04|15:04|15:04|15:04|15:04|15:04|15:04|3:04 p.m. # 3:04:05 PM|15:04:05|15:04:05|15:04:05|15:04:05|15:04:05|15:04:05|15:04:05|3:04:05 p.m. # 3:04:05 PM UTC|15:04:05 UTC|15:04:05 UTC|15:04:05 UTC|15:04:05 UTC|15:04:05 UTC|15:04:05 UTC|15:04:05 UTC|3:04:05 p.m. UTC # 3 PM|15|15 # 03:04 PM|15:04|15:04|15:04|15:04|15:04|15:04|15:04|03:04 p.m. # 15:04|15:04|15:04|15:04|15:04|15:04|15:04|15:04|15:04 # 3:04 PM|3:04 pm # 04:05|04:05|04:05|04:05|04:05|04:05|04:05|04:05|04:05 # 3:04:05.067 PM|15:04:05,067",
		},
		"dates and times": {
			`const d = new Date(Date.UTC(2024, 1, 9, 15, 4, 5, 67)), all = (o, ls = ['en-US', 'en-GB', 'de', 'fr-FR', 'es', 'ja', 'pl', 'sv', 'en-CA']) => ls.map(l => new Intl.DateTimeFormat(l, { timeZone: 'UTC', ...o }).format(d)).join('|');return [all({ dateStyle: "medium", timeStyle: "short" }), all({ dateStyle: "full", timeStyle: "long" }), all({ year: "numeric", month: "numeric", day: "numeric", hour: "numeric", minute: "numeric" }), all({ month: "long", day: "numeric", hour: "numeric", minute: "numeric" }, ["en-US", "de", "fr"])].join(" # ")`,
			"Feb 9, 2024, 3:04 PM|9 Feb 2024, 15:04|09.02.2024, 15:04|9 févr. 2024, 15:04|9 feb 2024, 15:04|2024/02/09 15:04|9 lut 2024, 15:04|9 feb. 2024 15:04|Feb 9, 2024, 3:04 p.m. # Friday, February 9, 2024 at 3:04:05 PM UTC|Friday, 9 February 2024 at 15:04:05 UTC|Freitag, 9. Februar 2024 um 15:04:05 UTC|vendredi 9 février 2024 à 15:04:05 UTC|viernes, 9 de febrero de 2024, 15:04:05 UTC|2024年2月9日金曜日 15:04:05 UTC|piątek, 9 lutego 2024 15:04:05 UTC|fredag 9 februari 2024 kl. 15:04:05 UTC|Friday, February 9, 2024 at 3:04:05 p.m. UTC # 2/9/2024, 3:04 PM|09/02/2024, 15:04|9.2.2024, 15:04|09/02/2024 15:04|9/2/2024, 15:04|2024/2/9 15:04|9.02.2024, 15:04|2024-02-09 15:04|2024-02-09, 3:04 p.m. # February 9 at 3:04 PM|9. Februar um 15:04|9 février à 15:04",
		},
		"time zones": {
			`const d = new Date(Date.UTC(2024, 1, 9, 15, 4, 5, 67)), all = (o, ls = ['en-US', 'en-GB', 'de', 'fr-FR', 'es', 'ja', 'pl', 'sv', 'en-CA']) => ls.map(l => new Intl.DateTimeFormat(l, { timeZone: 'UTC', ...o }).format(d)).join('|');return ["America/New_York", "Europe/Berlin", "Asia/Kolkata", "UTC", "Asia/Tokyo"].map(timeZone => new Intl.DateTimeFormat("en-US", { timeZone, dateStyle: "short", timeStyle: "long" }).format(d) ).join("|") + new Intl.DateTimeFormat("en-US", { timeZone: "America/New_York", timeZoneName: "shortOffset", hour: "numeric" }).format(d) + new Intl.DateTimeFormat("en-US", { timeZone: "Asia/Kolkata", timeZoneName: "longOffset" }).format(d)`,
			"2/9/24, 10:04:05 AM EST|2/9/24, 4:04:05 PM GMT+1|2/9/24, 8:34:05 PM GMT+5:30|2/9/24, 3:04:05 PM UTC|2/10/24, 12:04:05 AM GMT+910 AM GMT-52/9/2024, GMT+05:30",
		},
		"what luxon asks for": {
			`return JSON.stringify(new Intl.DateTimeFormat("en-US", { hour12: false, timeZone: "Europe/Berlin", year: "numeric", month: "2-digit", day: "2-digit", hour: "2-digit", minute: "2-digit", second: "2-digit", era: "short" }).formatToParts(new Date(0)))`,
			"[{\"type\":\"month\",\"value\":\"01\"},{\"type\":\"literal\",\"value\":\"/\"},{\"type\":\"day\",\"value\":\"01\"},{\"type\":\"literal\",\"value\":\"/\"},{\"type\":\"year\",\"value\":\"1970\"},{\"type\":\"literal\",\"value\":\" \"},{\"type\":\"era\",\"value\":\"AD\"},{\"type\":\"literal\",\"value\":\", \"},{\"type\":\"hour\",\"value\":\"01\"},{\"type\":\"literal\",\"value\":\":\"},{\"type\":\"minute\",\"value\":\"00\"},{\"type\":\"literal\",\"value\":\":\"},{\"type\":\"second\",\"value\":\"00\"}]",
		},
		"methods of dates": {
			`const d = new Date(Date.UTC(2024, 1, 9, 15, 4, 5, 67)), all = (o, ls = ['en-US', 'en-GB', 'de', 'fr-FR', 'es', 'ja', 'pl', 'sv', 'en-CA']) => ls.map(l => new Intl.DateTimeFormat(l, { timeZone: 'UTC', ...o }).format(d)).join('|');return [d.toLocaleDateString("en-CA", { timeZone: "UTC" }), d.toLocaleDateString("en-US", { timeZone: "UTC" }), d.toLocaleTimeString("en-US", { timeZone: "UTC" }), d.toLocaleString("en-US", { timeZone: "UTC" }), d.toLocaleString("sv", { timeZone: "UTC" }), d.toLocaleDateString("de-DE", { timeZone: "UTC", month: "long" }), d.toLocaleTimeString("de-DE", { timeZone: "UTC", hour: "2-digit", minute: "2-digit" }), d.toLocaleString("en-US", { timeZone: "UTC", month: "short" }), d.toLocaleTimeString("en-GB", { timeZone: "UTC", timeStyle: "short" }), d.toLocaleDateString("en-US", { timeZone: "UTC", hour: "numeric" })].join("|")`,
			"2024-02-09|2/9/2024|3:04:05 PM|2/9/2024, 3:04:05 PM|2024-02-09 15:04:05|Februar|15:04|Feb|15:04|2/9/2024, 3 PM",
		},
		"plurals": {
			`return ["en", "de", "fr", "pl"].map(l => [0, 1, 2, 5, 12, 22, 1.5, 100].map(n => new Intl.PluralRules(l).select(n)).join()).join("|") + [1, 2, 3, 4, 11, 12, 21, 22, 101].map(n => new Intl.PluralRules("en", { type: "ordinal" }).select(n)).join() + new Intl.PluralRules("en", { minimumFractionDigits: 1 }).select(1)`,
			"other,one,other,other,other,other,other,other|other,one,other,other,other,other,other,other|one,one,other,other,other,other,one,other|many,one,few,many,many,few,other,manyone,two,few,other,other,other,one,two,oneother",
		},
		"lists": {
			`return ["en", "de", "es", "fr", "ja"].map(l => ["conjunction", "disjunction", "unit"].map(type => new Intl.ListFormat(l, { type }).format(["a", "b", "c"]) + "/" + new Intl.ListFormat(l, { type, style: "short" }).format(["a", "b"])).join("/")).join("|") + new Intl.ListFormat("en").format([]) + new Intl.ListFormat().format(["x"])`,
			"a, b, and c/a & b/a, b, or c/a or b/a, b, c/a, b|a, b und c/a und b/a, b oder c/a oder b/a, b und c/a, b|a, b y c/a y b/a, b o c/a o b/a, b y c/a y b|a, b et c/a et b/a, b ou c/a ou b/a, b et c/a et b|a、b、c/a、b/a、b、またはc/aまたはb/a b c/a bx",
		},
		"collation": {
			`const l = ["z", "ä", "a", "Z", "B", "b", "10", "9", "é", "e"]; return [l.slice().sort(new Intl.Collator("de").compare), l.slice().sort(new Intl.Collator("sv").compare), l.slice().sort(new Intl.Collator("en", { numeric: true }).compare), ["base", "accent", "case", "variant"].map(sensitivity => ["á", "A", "b"].map(x => "a".localeCompare(x, "en", { sensitivity }))), "a".localeCompare("b"), "b".localeCompare("a", "de"), ["2", "10"].sort((a, b) => a.localeCompare(b, undefined, { numeric: true }))].join("|")`,
			"10,9,a,ä,b,B,e,é,z,Z|10,9,a,b,B,e,é,z,Z,ä|9,10,a,ä,b,B,e,é,z,Z|0,0,-1,-1,0,-1,0,-1,-1,-1,-1,-1|-1|1|2,10",
		},
		//nolint:misspell // millions of other languages
		"compact numbers": {
			`const all = (o, ls = ["en-US", "en-GB", "de", "es", "fr", "it", "ja", "pl"]) => ls.map(l => [1000, 12345, 999999, 2345678, 3e9].map(x => new Intl.NumberFormat(l, { notation: "compact", ...o }).format(x)).join()).join("|"); return [all({}), all({ compactDisplay: "long" }), all({ style: "currency", currency: "EUR" }), new Intl.NumberFormat("en", { notation: "scientific" }).format(12345), (0.0123).toLocaleString("sv", { notation: "engineering" }), JSON.stringify(new Intl.NumberFormat("de", { notation: "compact" }).formatToParts(1234567))].join(" # ")`,
			"1K,12K,1M,2.3M,3B|1k,12k,1m,2.3m,3bn|1000,12.345,999.999,2,3\u00a0Mio.,3\u00a0Mrd.|1\u00a0mil,12\u00a0mil,1\u00a0M,2,3\u00a0M,3000\u00a0M|1\u00a0k,12\u00a0k,1\u00a0M,2,3\u00a0M,3\u00a0Md|1K,12K,1\u00a0Mln,2,3\u00a0Mln,3\u00a0Mld|1000,1.2万,100万,235万,30億|1\u00a0tys.,12\u00a0tys.,1\u00a0mln,2,3\u00a0mln,3\u00a0mld # 1 thousand,12 thousand,1 million,2.3 million,3 billion|1 thousand,12 thousand,1 million,2.3 million,3 billion|1 Tausend,12 Tausend,1 Million,2,3 Millionen,3 Milliarden|1 mil,12 mil,1 millón,2,3 millones,3 mil millones|mille,12 mille,1 million,2,3 millions,3 milliards|mille,12 mila,1 milione,2,3 milioni,3 miliardi|1000,1.2万,100万,235万,30億|1 tysiąc,12 tysięcy,1 milion,2,3 miliona,3 miliardy # €1K,€12K,€1M,€2.3M,€3B|€1k,€12k,€1m,€2.3m,€3bn|1000\u00a0€,12.345\u00a0€,999.999\u00a0€,2,3\u00a0Mio.\u00a0€,3\u00a0Mrd.\u00a0€|1\u00a0mil\u00a0€,12\u00a0mil\u00a0€,1\u00a0M\u00a0€,2,3\u00a0M\u00a0€,3000\u00a0M\u00a0€|1\u00a0k\u00a0€,12\u00a0k\u00a0€,1\u00a0M\u00a0€,2,3\u00a0M\u00a0€,3\u00a0Md\u00a0€|1K\u00a0€,12K\u00a0€,1\u00a0Mln\u00a0€,2,3\u00a0Mln\u00a0€,3\u00a0Mld\u00a0€|€1000,€1.2万,€100万,€235万,€30億|1\u00a0tys.\u00a0€,12\u00a0tys.\u00a0€,1\u00a0mln\u00a0€,2,3\u00a0mln\u00a0€,3\u00a0mld\u00a0€ # 1.235E4 # 12,3×10^−3 # [{\"type\":\"integer\",\"value\":\"1\"},{\"type\":\"decimal\",\"value\":\",\"},{\"type\":\"fraction\",\"value\":\"2\"},{\"type\":\"literal\",\"value\":\"\u00a0\"},{\"type\":\"compact\",\"value\":\"Mio.\"}]",
		},
		"units": {
			`const all = (unit, ls = ["en-US", "en-GB", "de", "fr", "ja", "pl"]) => ls.map(l => ["long", "short", "narrow"].map(unitDisplay => [1, 1.5, -5].map(x => new Intl.NumberFormat(l, { style: "unit", unit, unitDisplay }).format(x)).join()).join("/")).join("|"); return [all("kilometer"), all("kilometer-per-hour"), all("megabyte-per-second"), all("gram-per-acre"), JSON.stringify(new Intl.NumberFormat("ja", { style: "unit", unit: "kilometer-per-hour", unitDisplay: "long" }).formatToParts(5)), (() => { try { new Intl.NumberFormat("en", { style: "unit", unit: "furlong" }) } catch (e) { return e.name } })()].join(" # ")`,
			"1 kilometer,1.5 kilometers,-5 kilometers/1 km,1.5 km,-5 km/1km,1.5km,-5km|1 kilometre,1.5 kilometres,-5 kilometres/1 km,1.5 km,-5 km/1km,1.5km,-5km|1 Kilometer,1,5 Kilometer,-5 Kilometer/1 km,1,5 km,-5 km/1 km,1,5 km,-5 km|1\u00a0kilomètre,1,5\u00a0kilomètre,-5\u00a0kilomètres/1\u202fkm,1,5\u202fkm,-5\u202fkm/1km,1,5km,-5km|1 キロメートル,1.5 キロメートル,-5 キロメートル/1 km,1.5 km,-5 km/1km,1.5km,-5km|1 kilometr,1,5 kilometra,-5 kilometrów/1 km,1,5 km,-5 km/1 km,1,5 km,-5 km # 1 kilometer per hour,1.5 kilometers per hour,-5 kilometers per hour/1 km/h,1.5 km/h,-5 km/h/1km/h,1.5km/h,-5km/h|1 kilometre per hour,1.5 kilometres per hour,-5 kilometres per hour/1 km/h,1.5 km/h,-5 km/h/1km/h,1.5km/h,-5km/h|1 Kilometer pro Stunde,1,5 Kilometer pro Stunde,-5 Kilometer pro Stunde/1 km/h,1,5 km/h,-5 km/h/1 km/h,1,5 km/h,-5 km/h|1\u00a0kilomètre par heure,1,5\u00a0kilomètre par heure,-5\u00a0kilomètres par heure/1\u202fkm/h,1,5\u202fkm/h,-5\u202fkm/h/1km/h,1,5km/h,-5km/h|時速 1 キロメートル,時速 1.5 キロメートル,時速 -5 キロメートル/1 km/h,1.5 km/h,-5 km/h/1km/h,1.5km/h,-5km/h|1 kilometr na godzinę,1,5 kilometra na godzinę,-5 kilometrów na godzinę/1 km/godz.,1,5 km/godz.,-5 km/godz./1 km/h,1,5km/h,-5 km/h # 1 megabyte per second,1.5 megabytes per second,-5 megabytes per second/1 MB/s,1.5 MB/s,-5 MB/s/1MB/s,1.5MB/s,-5MB/s|1 megabyte per second,1.5 megabytes per second,-5 megabytes per second/1 MB/s,1.5 MB/s,-5 MB/s/1MB/s,1.5MB/s,-5MB/s|1\u00a0Megabyte pro Sekunde,1,5 Megabyte pro Sekunde,-5 Megabyte pro Sekunde/1 MB/s,1,5 MB/s,-5 MB/s/1 MB/s,1,5 MB/s,-5 MB/s|1\u00a0mégaoctet par seconde,1,5\u00a0mégaoctet par seconde,-5\u00a0mégaoctets par seconde/1\u202fMo/s,1,5\u202fMo/s,-5\u202fMo/s/1Mo/s,1,5Mo/s,-5Mo/s|1 メガバイト/秒,1.5 メガバイト/秒,-5 メガバイト/秒/1 MB/秒,1.5 MB/秒,-5 MB/秒/1MB/秒,1.5MB/秒,-5MB/秒|1 megabajt na sekundę,1,5 megabajta na sekundę,-5 megabajtów na sekundę/1 MB/s,1,5 MB/s,-5 MB/s/1 MB/s,1,5 MB/s,-5 MB/s # 1 gram per acre,1.5 grams per acre,-5 grams per acre/1 g/ac,1.5 g/ac,-5 g/ac/1g/ac,1.5g/ac,-5g/ac|1 gram per acre,1.5 grams per acre,-5 grams per acre/1 g/ac,1.5 g/ac,-5 g/ac/1g/ac,1.5g/ac,-5g/ac|1 Gramm pro Acre,1,5 Gramm pro Acre,-5 Gramm pro Acre/1 g/ac,1,5 g/ac,-5 g/ac/1 g/ac,1,5 g/ac,-5 g/ac|1\u00a0gramme par acre anglo-saxonne,1,5\u00a0gramme par acre anglo-saxonne,-5\u00a0grammes par acre anglo-saxonne/1\u202fg/ac,1,5\u202fg/ac,-5\u202fg/ac/1g/ac,1,5g/ac,-5g/ac|1 グラム毎エーカー,1.5 グラム毎エーカー,-5 グラム毎エーカー/1 g/ac,1.5 g/ac,-5 g/ac/1g/ac,1.5g/ac,-5g/ac|1 gram na akr,1,5 grama na akr,-5 gramów na akr/1 g/akr,1,5 g/akr,-5 g/akr/1 g/akr,1,5 g/akr,-5 g/akr # [{\"type\":\"unit\",\"value\":\"時速\"},{\"type\":\"literal\",\"value\":\" \"},{\"type\":\"integer\",\"value\":\"5\"},{\"type\":\"literal\",\"value\":\" \"},{\"type\":\"unit\",\"value\":\"キロメートル\"}] # RangeError",
		},
		"relative times": {
			`const all = (o, ls = ["en-US", "en-GB", "de", "es", "ja", "pl"]) => ls.map(l => [[-1, "day"], [2, "days"], [-5, "month"], [0, "hour"], [1234.5, "second"]].map(([n, unit]) => new Intl.RelativeTimeFormat(l, o).format(n, unit)).join()).join("|"); const f = new Intl.RelativeTimeFormat("en"), e = g => { try { g() } catch (x) { return x.name } }; return [all({}), all({ numeric: "auto" }), all({ style: "short" }), all({ style: "narrow" }), JSON.stringify(f.formatToParts(-1234, "day")), e(() => f.format(1, "fortnight")), e(() => f.format(NaN, "day")), e(() => Intl.RelativeTimeFormat("en")), String(f)].join(" # ")`,
			"1 day ago,in 2 days,5 months ago,in 0 hours,in 1,234.5 seconds|1 day ago,in 2 days,5 months ago,in 0 hours,in 1,234.5 seconds|vor 1 Tag,in 2 Tagen,vor 5 Monaten,in 0 Stunden,in 1.234,5 Sekunden|hace 1 día,dentro de 2 días,hace 5 meses,dentro de 0 horas,dentro de 1234,5 segundos|1 日前,2 日後,5 か月前,0 時間後,1,234.5 秒後|1 dzień temu,za 2 dni,5 miesięcy temu,za 0 godzin,za 1234,5 sekundy # yesterday,in 2 days,5 months ago,this hour,in 1,234.5 seconds|yesterday,in 2 days,5 months ago,this hour,in 1,234.5 seconds|gestern,übermorgen,vor 5 Monaten,in dieser Stunde,in 1.234,5 Sekunden|ayer,pasado mañana,hace 5 meses,esta hora,dentro de 1234,5 segundos|昨日,明後日,5 か月前,1 時間以内,1,234.5 秒後|wczoraj,pojutrze,5 miesięcy temu,ta godzina,za 1234,5 sekundy # 1 day ago,in 2 days,5 mo. ago,in 0 hr.,in 1,234.5 sec.|1 day ago,in 2 days,5 mo ago,in 0 hr,in 1,234.5 sec|vor 1 Tag,in 2 Tagen,vor 5\u00a0Monaten,in 0 Std.,in 1.234,5 Sek.|hace 1 d,dentro de 2 d,hace 5 m,dentro de 0 h,dentro de 1234,5 s|1 日前,2 日後,5 か月前,0 時間後,1,234.5 秒後|1 dzień temu,za 2 dni,5 mies. temu,za 0 godz.,za 1234,5 sek. # 1d ago,in 2d,5mo ago,in 0h,in 1,234.5s|1 day ago,in 2 days,5 mo ago,in 0 hr,in 1,234.5 sec|vor 1 Tag,in 2 Tagen,vor 5 Monaten,in 0 Std.,in 1.234,5 s|hace 1 d,dentro de 2 d,hace 5 m,dentro de 0 h,dentro de 1234,5 s|1日前,2日後,5か月前,0時間後,1,234.5秒後|1 dzień temu,za 2 dni,5 mies. temu,za 0 g.,za 1234,5 s # [{\"type\":\"integer\",\"value\":\"1\",\"unit\":\"day\"},{\"type\":\"group\",\"value\":\",\",\"unit\":\"day\"},{\"type\":\"integer\",\"value\":\"234\",\"unit\":\"day\"},{\"type\":\"literal\",\"value\":\" days ago\"}] # RangeError # RangeError # TypeError # [object Intl.RelativeTimeFormat]",
		},
		"what Intl is": {
			`return [typeof Intl, String(Intl), Intl.NumberFormat.name, Object.prototype.toString.call(new Intl.DateTimeFormat()), Intl.NumberFormat("de") instanceof Intl.NumberFormat, Intl.DateTimeFormat.supportedLocalesOf(["de-AT", "en-GB"]).join(), new Intl.NumberFormat("de-AT").resolvedOptions().locale, Intl.getCanonicalLocales("EN-us").join(), new Intl.DateTimeFormat("en", { timeZone: "utc" }).resolvedOptions().timeZone, typeof Intl.DateTimeFormat().resolvedOptions().timeZone, new (class extends Intl.NumberFormat { two() { return this.format(2) } })("en").two()].join("|")`,
			"object|[object Intl]|NumberFormat|[object Intl.DateTimeFormat]|true|de-AT,en-GB|de-AT|en-US|UTC|string|2",
		},
	})
}

func TestNumericCollation(t *testing.T) {
	evalAll(t, map[string][2]string{
		"versions": {
			`return ["1.1.0", "10.0.0", "1.0.10", "0.9.0", "1.0.5", "2.0.0"].sort(new Intl.Collator("en", { numeric: true }).compare).join()`,
			"0.9.0,1.0.5,1.0.10,1.1.0,2.0.0,10.0.0",
		},
		"leading zeros": {
			`return ["a007", "a08", "a00b", "a100"].map(s => s.localeCompare("a7", "en", { numeric: true })).join()`,
			"0,1,-1,1",
		},
	})
}

// The expected values are those of Node.js.
func TestWeakRefsAndStackTracesAgreeWithNode(t *testing.T) {
	evalAll(t, map[string][2]string{
		"captureStackTrace": {
			`class E { constructor(m) { this.message = m; this.name = "E"; Error.captureStackTrace(this, E) } } function make() { return new E("x") } const e = make(), o = {}; Error.captureStackTrace(o); return [e.stack.split("\n")[0], /at make /.test(e.stack.split("\n")[1]), Object.keys(e), o.stack.split("\n")[0] !== "", typeof Error.stackTraceLimit].join()`,
			"E: x,true,message,name,true,number",
		},
		"WeakRef": {
			`let o = { a: 1 }; const r = new WeakRef(o); const e = f => { try { f() } catch (x) { return x.name } }; class R extends WeakRef { a() { return this.deref().a } } return [r.deref() === o, r instanceof WeakRef, String(r), e(() => new WeakRef(1)), e(() => WeakRef.prototype.deref.call({})), new R(o).a(), Object.keys(r).length].join()`,
			"true,true,[object WeakRef],TypeError,TypeError,1,0",
		},
		"FinalizationRegistry": {
			`const f = new FinalizationRegistry(() => {}), t = {}; f.register({}, 1, t); const e = f => { try { f() } catch (x) { return x.name } }; return [f.unregister(t), f.unregister(t), e(() => new FinalizationRegistry()), e(() => f.register(1)), String(f)].join()`,
			"true,false,TypeError,TypeError,[object FinalizationRegistry]",
		},
	})
}

// TestUnknownLanguage has Intl say once that it uses English.
func TestUnknownLanguage(t *testing.T) {
	res := call(
		t, newTestEngine(), unhurried,
		ts(`export const requestHandler = () => ["tlh", "xx", "tlh"].map((l) => (1234.5).toLocaleString(l)).join()`),
	)
	diff := cmp.Diff([]string{`warn: Intl has no data for the locale "tlh"; falling back to English`}, res.logs)
	if diff != "" || res.value != "1,234.5,1,234.5,1,234.5" {
		t.Errorf("got %q, logs (-want +got):\n%s", res.value, diff)
	}
}
