package js

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlclark/regexp2/v2"
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/builtin"
)

// endless are expressions that would match, if there were time.
var endless = map[string]string{
	"test":             `/^(?=(a+)+b)|^a/.test(s)`,
	"exec":             `/^(?=(a+)+b)|^a/.exec(s) !== null`,
	"match":            `s.match(/^(?=(a+)+b)|^a/) !== null`,
	"match, all":       `s.match(/^(?=(a+)+b)|^a/g) !== null`,
	"match, a string":  `s.match("^(?=(a+)+b)|^a") !== null`,
	"matchAll":         `[...s.matchAll(/^(?=(a+)+b)|^a/g)].length > 0`,
	"search":           `s.search(/^(?=(a+)+b)|^a/) === 0`,
	"search, a string": `s.search("^(?=(a+)+b)|^a") === 0`,
	"replace":          `s.replace(/^(?=(a+)+b)|^a/, "") !== s`,
	"replace, by":      `s.replace(/^(?=(a+)+b)|^a/g, () => "b") !== s`,
	"replaceAll":       `s.replaceAll(/^(?=(a+)+b)|^a/g, "") !== s`,
	"split":            `s.split(/^(?=(a+)+b)|^a/).length > 1`,
	"split, with exec": `/b/.exec(s) || s.split(/^(?=(a+)+b)|^a/).length > 1`,
	"sticky":           `const r = /(?=(a+)+b)|a/y; r.lastIndex = 1; return r.test(s)`,
	"subclass":         `class R extends RegExp { exec(s) { return super.exec(s) } }; return new R("^(?=(a+)+b)|^a").test(s)`,
	"detached":         `RegExp.prototype.test.call(/^(?=(a+)+b)|^a/, s)`,
	"computed":         `/^(?=(a+)+b)|^a/["te" + "st"](s)`,
	"callback":         `["b", s].findIndex(RegExp.prototype.test, /^(?=(a+)+b)|^a/) > 0`,
	"in a replacement": `"b".replace(/(?=b)b/, () => /^(?=(a+)+b)|^a/.test(s)) === "true"`,
}

// A script must not take a match that ran out of time for one that has failed.
func TestMatchOutOfTimeIsAnError(t *testing.T) {
	for name, expr := range endless {
		t.Run(name, func(t *testing.T) {
			if !*long && name != "test" {
				t.Skip("takes as long as a match may: -args -long")
			}
			checkMatchTimesOut(t, name, expr)
		})
	}
	if !*long {
		return
	}
	// However late the watchdog and the clock of the regular expressions are.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var stop atomic.Bool
	var busy sync.WaitGroup
	defer busy.Wait()
	defer stop.Store(true)

	for range 12 {
		busy.Go(func() {
			for !stop.Load() {
				_ = fmt.Sprint(time.Now())
			}
		})
	}

	t.Run("starved", func(t *testing.T) { checkMatchTimesOut(t, "test", endless["test"]) })
}

// checkMatchTimesOut evaluates one of endless, which must fail.
func checkMatchTimesOut(t *testing.T, name, expr string) {
	t.Helper()
	if name != "sticky" && name != "subclass" {
		expr = "return " + expr
	}
	lim := Limits{CPU: time.Minute, Timeout: 10 * time.Minute}
	res := call(t, newTestEngine(), lim, ts(`export function requestHandler() { const s = "a".repeat(100); `+expr+` }`))
	if res.err == nil || res.err.Kind != CPU {
		t.Errorf("got %q, %v, want an error of kind cpu", res.value, res.err)
	}
}

// goja throws a RangeError when a match times out.
func TestMatchOutOfTimeCannotBeCaught(t *testing.T) {
	checkMatchTimesOut(t, "test", `(() => { try { return `+endless["test"]+` } catch { return "caught" } })()`)
}

// A repeated group takes backtracking stack for each repetition, more than regexp2 has by default.
func TestMatchOfLongInput(t *testing.T) {
	regexp2.DefaultMatchTimeout = time.Hour // the subject is the stack, and a slow machine would run out of time first
	t.Cleanup(func() { regexp2.DefaultMatchTimeout = builtin.MatchLimit })
	got := eval(t, `export const requestHandler = () => /^(?:([a-z])|\d-)*$/.test("a".repeat(30000))`)
	if got != "true" {
		t.Errorf("got %s", got)
	}
}

// TestRegexBuiltinsAgreeWithGoja has the built-ins that match do what goja's do.
func TestRegexBuiltinsAgreeWithGoja(t *testing.T) {
	subjects := []string{
		`""`, `"a"`, `"ab"`, `"banana split"`, `"a,b,,c,"`, `",a"`, `"\u00e9t\u00e9 a"`, `"\ud83d\ude00a\ud83d\ude00"`,
	}
	patterns := []string{
		`/a/`, `/a/g`, `/a/y`, `/(a)|(,)/`, `/(?:)/`, `/(?:)/gu`, `/(?:)/u`, `/(?=a)/`, `/(?=n)(n)(x)?/g`, `/a|$/`,
		`/,/`, `/(?<x>a)(?!n)/`, `/^/m`, `/\s*/`,
	}

	operations := []string{
		`s.split(r)`, `s.split(r, 2)`, `s.split(r, 0)`, `s.match(r)`, `s.search(r)`, `r.exec(s)`, `r.test(s)`,
		`s.replace(r, "[$1$&]")`,
		`s.replace(r, (...a) => JSON.stringify(a))`, `r.global && [...s.matchAll(r)]`,
		`[r.exec(s), r.lastIndex, r.test(s), r.lastIndex]`,
		`[RegExp.prototype[Symbol.split].name, RegExp.prototype[Symbol.split].length, RegExp.prototype.exec.length]`,
	}

	for _, s := range subjects {
		for _, r := range patterns {
			code := "JSON.stringify([\n"
			for _, op := range operations {
				code += "((s, r) => " + op + ")(" + s + ", " + r + "),\n"
			}

			code += "])"
			// as specified, not the fast ways
			want, err := goja.New().RunString("RegExp.prototype.exec = RegExp.prototype.exec;" + code)
			if err != nil {
				t.Fatal(err)
			}
			if got := eval(t, "export const requestHandler = () => "+code); got != want.String() {
				t.Errorf("%s, %s: got %s, want %s", s, r, got, want)
			}
		}
	}
}

// What a built-in answers does not depend on which others the module has.
func TestBuiltinResultIsIndependentOfOtherGuards(t *testing.T) {
	const value = `JSON.stringify(["a\u00e9b".split(/\u00e9?/), "1\u00e92\u00fc3".split(/[\u00e9\u00fc]?/)])`
	for name, other := range map[string]string{
		"alone": "", "exec": `/b/.exec("b")`, "computed": `"b"["sp" + "lit"]("c")`, "call": `[].slice.call([])`,
	} {
		got := eval(t, "export const requestHandler = () => { "+other+"; return "+value+" }")
		if got != `[["a","b"],["1","2","3"]]` {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

// The time of the function that a replacement comes from is not a match's.
func TestReplacerTimeIsNotMatchTime(t *testing.T) {
	res := call(t, newTestEngine(), Limits{CPU: time.Minute}, ts(`export function requestHandler() {
		const end = Date.now() + 600
		return "abc".replace(/(?=b)b/, () => { while (Date.now() < end); return "x" })
	}`))
	if res.value != "axc" {
		t.Errorf("got %q, %v", res.value, res.err)
	}
}
