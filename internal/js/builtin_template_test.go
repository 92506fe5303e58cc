package js

import (
	"runtime"
	"strings"
	"testing"
)

// backquoted lets a test write template literals in a raw string, with ' for the backquote.
func backquoted(code string) string { return strings.ReplaceAll(code, "'", "`") }

func TestTemplateLiterals(t *testing.T) {
	tests := map[string][2]string{
		"primitives": {
			`return [1, -0, 1.5, 2n, true, null, undefined].map(v => typeof '${v}' + '${v}${v}').join()`,
			"string11,string00,string1.51.5,string22,stringtruetrue,stringnullnull,stringundefinedundefined",
		},
		"toString, not valueOf": {
			`const o = { toString: () => 1, valueOf: () => 2 }, p = { [Symbol.toPrimitive]: (hint) => hint };
			return '${o}${o} ${p}/${p}'`,
			"11 string/string",
		},
		"order": {
			`const log = [], f = (n) => (log.push("eval" + n), { toString: () => log.push("text" + n) });
			'${f(1)}${f(2)}${f(3)}'; return log.join()`,
			"eval1,text1,eval2,text2,eval3,text3",
		},
		"symbols": {
			`let n = 0; const s = Symbol();
			return [() => '${s}', () => 'a${s}', () => '${s}${n++}', () => '${{ toString: () => s }}'].map((f) => {
				try { return f() } catch (e) { return e.name }
			}).join() + n`,
			"TypeError,TypeError,TypeError,TypeError0",
		},
		"escapes and surrogates": {
			`const low = "\ude00"; return 'é\n\ud83d${low}${'<${low.length}>'}'`, "é\n😀<1>",
		},
		"long": {
			`const s = "é".repeat(2000); return 'a${s}${1}${s}b' === ["a", s, 1, s, "b"].join("")`, "true",
		},
		"tagged": {
			`const tag = (s, ...v) => s.raw.join("|") + v.map(x => typeof x); return tag'a\n${1}b${'${2}'}'`,
			`a\n|b|number,string`,
		},
		"await and yield": {
			`function* g() { return '${yield}-${yield}' } const i = g(); i.next(); i.next(1);
			return '${await i.next(2).value}-${await 3}'`,
			"1-2-3",
		},
		"function names": {`const k = "a", o = { ['${k}b']() {} }; return o.ab.name`, "ab"},
		"many parts":     {`const n = [1].length; return '` + strings.Repeat("${n},", 4000) + `'.length`, "8000"},
	}

	for name, tt := range tests {
		tests[name] = [2]string{backquoted(tt[0]), tt[1]}
	}
	evalAll(t, tests)
}

func TestTemplateErrorPosition(t *testing.T) {
	for name, parts := range map[string]string{
		"first": "${1}\n  ${s}\n${1}", "last": "${1}\n  ${s}\n", "evaluation": "${1}\n  ${nothing}\n${s}",
	} {
		code := "export function requestHandler(s = Symbol()) { return `" + parts + "` }"
		res := call(t, newTestEngine(), unhurried, ts(code))
		if res.err == nil {
			t.Errorf("%s: the template gave %q, want an error at 2:5", name, res.value)
			continue
		}
		if res.err.Line != 2 || res.err.Column != 5 {
			t.Errorf("%s: the template threw %v, want an error at 2:5", name, res.err)
		}
	}
}

// The script is stopped by the length of its string, before that is allocated.
func TestTemplateThatDoubles(t *testing.T) {
	for _, step := range []string{"s += `${s}${i},Zoë\\n`", "s = `${s}${s}`"} {
		code := `export function requestHandler() { let s = "id"; for (let i = 0; i < 27; i++) ` + step + ` }`
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		res := call(t, newTestEngine(), Limits{CPU: unhurried.CPU, Heap: 64 << 20}, ts(code))
		runtime.ReadMemStats(&after)
		if res.err == nil || res.err.Kind != Heap {
			t.Errorf("%s: got %v, want the heap limit", step, res.err)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 32<<20 {
			t.Errorf("%s: allocated %d MiB", step, allocated>>20)
		}
	}
}

func BenchmarkTemplate(b *testing.B) {
	for name, step := range map[string]string{
		"one part":   `s = 'Bearer ${token}'`,
		"four parts": `s = 'https://${host}/users/${i}/${x}?token=${token}'`,
		"appended":   `s = '${s}${i},${token}\n'`,
	} {
		b.Run(name, func(b *testing.B) {
			benchCall(b, backquoted(`export function requestHandler(x) {
				const host = x + ".example.com", token = x.repeat(40);
				let s = "";
				for (let i = 0; i < 100; i++) { `+step+`; }
				return s[0];
			}`))
		})
	}
}
