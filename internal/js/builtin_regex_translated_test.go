package js

import (
	"strings"
	"testing"
)

// TestRegularExpressions has what goja does not know of them. Node.js says the same.
func TestRegularExpressions(t *testing.T) {
	evalAll(t, map[string][2]string{
		"letters":     {`return "Größe 12, αβγ".match(/\p{L}+/gu).join("|")`, "Größe|αβγ"},
		"not letters": {`return "aß1-2б".replace(/\P{L}/gu, "_")`, "aß___б"},
		"in a class": {
			`return ["é", "-", "_", "1", "😀"].map(c => /^[\p{L}_-]$/u.test(c)).join()`, "true,true,true,false,false",
		},
		"not in a class": {
			`return ["é", "-", "_", "1", "😀"].map(c => /^[^\p{L}_-]$/u.test(c)).join()`, "false,false,false,true,true",
		},
		"identifier": {
			`return ["é1", "1é", "$a", "a\u200d", "℘"].map(s => /^[$_\p{ID_Start}][$_\u200c\u200d\p{ID_Continue}]*$/u.test(s)).join()`,
			"true,false,true,true,true",
		},
		"not an identifier": {
			`return "a-b c".split(/[\P{ID_Continue}x]/u).join("|") + /^[^\P{ID_Continue}x]+$/u.test("abc") + /^[^\P{ID_Continue}x]+$/u.test("axc")`,
			"a|b|ctruefalse",
		},
		"scripts that share": {
			`return [/\p{Script_Extensions=Greek}/u, /\p{scx=Grek}/u, /[^\p{scx=Grek}]/u, /\P{scx=Deva}/u, /\p{scx=Zyyy}/u, /\p{sc=Zyyy}/u, /\p{scx=Kana}/u, /\p{scx=Lisu}/u].map(r => ["α", "\u0342", "।", "ー", "1", "\u{1d242}"].map(c => +r.test(c)).join("")).join()`,
			"110001,110001,001110,110111,000010,001110,000100,000000",
		},
		"names of properties": {
			`return [/\p{Letter}/u, /\p{Uppercase_Letter}/u, /\p{gc=Lu}/u, /\p{General_Category=Decimal_Number}/u, /\p{Script=Greek}/u, /\p{sc=Grek}/u, /\p{Alphabetic}/u, /\p{Lower}/u, /\p{Any}/u, /\p{ASCII}/u, /\p{Emoji}/u, /\p{Emoji_Presentation}/u, /\p{White_Space}/u, /\p{P}/u, /\p{Assigned}/u, /\p{Cased}/u, /\p{Math}/u].map(r => ["a", "Ω", "1", "😀", " ", "+", "\u0378"].map(c => +r.test(c)).join("")).join()`,
			"1100000,0100000,0100000,0010000,0100000,0100000,1100000,1000000,1111111,1010110,0011000,0001000,0000100,0000000,1111110,1100000,0000010",
		},
		"any case": {
			`return [/\p{Lu}/iu.test("a"), /\P{Lu}/iu.test("A"), /[^\p{Lu}]/iu.test("1")].join()`, "true,true,true",
		},
		"of a string": {
			`const r = new RegExp("^\\p{L}+/$", "giv"); return [r.test("Ab/"), r.source, r.flags, String(r), r.lastIndex, r.unicodeSets, +r.global].join(" ")`,
			"true ^\\p{L}+\\/$ giv /^\\p{L}+\\/$/giv 3 true 1",
		},
		"of another one": {
			`const r = /\p{L}(\d)/u; return [new RegExp(r).source, new RegExp(r, "g").source, new RegExp(r, "gu").flags, "é1é2".replace(new RegExp(r, "gu"), "$1"), "p{L}7".replace(new RegExp(r, ""), "$1"), new RegExp(r.source, r.flags).test("é1")].join(" ")`,
			"\\p{L}(\\d) \\p{L}(\\d) gu 12 7 true",
		},
		"without the flag u": {
			`return [/\p{L}/.test("p{L}"), /\p{L}/.test("a"), new RegExp("\\p{L}").test("a"), "p{L}".search("\\p{L}")].join()`,
			"true,false,false,0",
		},
		"split, matchAll, search": {
			`return "aéb1c".split(/[^\p{L}]/u).join("|") + [..."é1ü2".matchAll(/(?<l>\p{L})(\d)/gu)].map(m => m.groups.l + m.index).join() + "12é".search(/\p{L}/u)`,
			"aéb|cé0,ü22",
		},
		"lenient with the flag u": {
			`return [/^\_\-\'\ \é$/u.test("_-' é"), /^[\w-.]+$/u.test("a-."), /^[.-\d\_]+$/u.test("1-._"), /^{a}]b{2}$/u.test("{a}]bb"), new RegExp("\\-\\p{L}", "u").test("-é"), /\_/u.source].join()`,
			`true,true,true,true,true,\_`,
		},
		"invalid modifiers": {
			`return ["(?u:a)", "(?ii:a)", "(?i-i:a)", "(?-:a)", "(?#a)", "(?>a)"].filter(s => { try { return RegExp(s) } catch {} }).join()`,
			"",
		},
		"surrogates": {
			`const s = "a😀😁"; return [/[\ud800-\udbff][\udc00-\udfff]/g, new RegExp("[\ud800-\udbff][\udc00-\udfff]", "g"), /[😀]/g, /😀.*😁/g, /\ud83d[^\ude00]/g, /😁+/g, /[^\ud800-\udbff]/g, /\\ud83d|a/g].map(r => s.match(r)?.length).join() + /😀/.source`,
			"2,2,3,1,1,1,3,1😀",
		},
		"nested quantifiers": {
			`const s = "one two three four five six seven eight nine ten eleven twelve", r = /^(\w+\s?)*$/; return [r.test(s + "!"), r.test(s), RegExp("^(a|a)+$", "i").test("A".repeat(80) + "é"), r.source].join()`,
			"false,true,false,^(\\w+\\s?)*$",
		},
		"sticky": {
			`const r = /\p{L}/uy; return [r.test("éa1"), r.lastIndex, r.test("éa "), r.test("éa1"), r.lastIndex].join()`,
			"true,1,true,false,0",
		},
		"sets": {
			`return "aEixyz09é".replace(/[\p{L}--[aeiou]]/gv, "-") + " " + "aEixyz09é".replace(/[[a-z]&&[aeiouxé]]/gv, "-") + " " + "ab12-_".replace(/[\w--\d--_]/gv, ".")`,
			"a-i---09- -E--yz09é ..12-_",
		},
		"sets, nested": {
			`return "abcdef123".replace(/[[a-f]--[[b-e]--c]]/gv, "-") + "a1b2".replace(/[^[\d]--1]/gv, "-")`,
			"-b-de-123---2",
		},
		"sets, negated": {
			`return "ab12é".replace(/[^\p{ASCII}]/gv, "-") + "ab12é".replace(/[^[a-z][0-9]]/gv, "-") + "ab12é".replace(/[^[^a-z]]/gv, "-")`,
			"ab12-ab12---12é",
		},
		"sets, strings": {
			`return "a ab abc b".match(/[\q{ab|abc|b}c]/gv).join("|") + /^[\q{|x}]$/v.test("") + "1.2|".replace(/[\q{.2|\|}]/gv, "")`,
			"ab|abc|btrue1",
		},
		"sets, escapes": {
			`return "a&b-c!d".replace(/[\&\-\!]/gv, "_") + /[\u{1F600}-\u{1F64F}]/v.test("😀") + /^.$/v.test("😀")`,
			"a_b_c_dtruetrue",
		},
		"sets, show": {
			`const r = /[\p{L}--5]/giv; return [r.source, r.flags, r, r.unicodeSets, /a/u.unicodeSets, r.test("A"), r.test("b")].join(" ")`,
			"[\\p{L}--5] giv /[\\p{L}--5]/giv true false true false",
		},
		"sets, errors": {
			`const e = f => { try { return f() } catch (x) { return x.name } };return ["[a-]", "[a", "[^\\q{ab}]", "\\p{Nope}", "[ab--c]", "[[a]--b&&c]", "[a-z--b]", "[--b]", "[a--]"].map(s => e(() => new RegExp(s, "v"))).join() + e(() => new RegExp("a", "uv")) + e(() => new RegExp("\\p{L", "u"))`,
			"SyntaxError,SyntaxError,SyntaxError,SyntaxError,SyntaxError,SyntaxError,SyntaxError,SyntaxError,SyntaxErrorSyntaxErrorSyntaxError",
		},
		"indices": {
			`const m = /(?<a>b)(c)?(😀)/du.exec("ab😀"); return JSON.stringify([m.indices, m.indices.groups, m.index])`,
			"[[[1,4],[1,2],null,[2,4]],{\"a\":[1,2]},1]",
		},
		"indices, units": {
			`const m = /b(.)/gd.exec("a😀b1"); return JSON.stringify([m.indices, /a/d.hasIndices, /a/.hasIndices, /a/dg.flags, m.indices.groups === undefined, "indices" in /a/.exec("a")])`,
			"[[[3,5],[4,5]],true,false,\"dg\",true,false]",
		},
		"indices, all": {
			`return JSON.stringify([..."a1 b22".matchAll(/[a-z](?<n>\d+)/dg)].map(m => m.indices.groups.n)) + "x1".replace(/(\d)/d, "<$1>") + "a,b".split(/,/d)`,
			"[[1,2],[4,6]]x<1>a,b",
		},
		"modifiers": {
			`return [/a(?i:b)c/.test("aBc"), /a(?i:b)c/.test("ABc"), /a(?-i:b)c/i.test("AbC"), /a(?-i:b)c/i.test("ABC"), /(?s:.)(?m:^)b/.test("\nb"), new RegExp("(?i:é)x").test("Éx"), "xA".search("(?i:a)"), /(?i:a)/g.source].join()`,
			"true,false,true,false,true,true,1,(?i:a)",
		},
		"groups that share a name": {
			`const r = /(?<y>\d{4})-(?<m>\d\d)|(?<m>\d\d)\/(?<y>\d{4})/; return ["2024-05", "05/2024"].map(s => { const m = r.exec(s); return [m.groups.y, m.groups.m, Object.keys(m.groups), m.length, s.replace(r, "$<m>.$<y>")].join(" ") }).join("|") + /(?:(?<q>")|(?<q>'))\w+\k<q>/.exec("'a\" 'b'")[0]`,
			"2024 05 y,m 5 05.2024|2024 05 y,m 5 05.2024'b'",
		},
	})
}

func TestRegularExpressionErrors(t *testing.T) {
	for code, want := range map[string]string{
		"let a;\n/é/; let b = /[\\p{Greek}]/u": `main.ts:2:14: regular expression: \p{Greek} is not supported; write \p{Script=Greek}`,
		"/\\p{scx=Grekk}/u":                    `main.ts:1:1: regular expression: unknown unicode category, script, or property 'scx=Grekk'`,
		"/[ab--c]/v":                           `main.ts:1:1: regular expression: -- takes one character, class or property on each side: write [[…]--[…]]`,
		"/(?i)a/":                              `main.ts:1:1: regular expression: invalid group at "(?i)a": modifiers are written (?i:…)`,
	} {
		_, err := newTestEngine().Compile(
			t.Context(), []Source{ts("export const x = () => { " + code + " }; globalThis.y = x")}, Limits{},
		)
		if err == nil || strings.ReplaceAll(err.Error(), "1:26", "1:1") != want {
			t.Errorf("%s:\ngot  %v\nwant %s", code, err, want)
		}
	}
}
