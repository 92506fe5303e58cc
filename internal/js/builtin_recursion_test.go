package js

import (
	"fmt"
	"regexp"
	"testing"
	"time"
)

// TestDeepStructures makes built-ins recurse as deep as the limits let a script build. A Go stack overflow
// would end the process. Each script must give the right result at a small depth, and at a large depth
// either the same result or the error of a limit.
func TestDeepStructures(t *testing.T) {
	tests := map[string]struct{ code, want string }{
		"proxies": {
			`let p = { x: 7 }; for (let i = 0; i < n; i++) p = new Proxy(p, h); return "x" in p && p.x`, "7",
		},
		"prototypes":      {`let p = { x: 7 }; for (let i = 0; i < n; i++) p = Object.create(p); return p.x`, "7"},
		"bound functions": {`let p = () => 7; for (let i = 0; i < n; i++) p = p.bind(); return p()`, "7"},
		"stringify": {
			`let p = {}; for (let i = 0; i < n; i++) p = { p }; return JSON.stringify(p).length - 6 * n`, "2",
		},
		"stringify array": {
			`let p = []; for (let i = 0; i < n; i++) p = [p]; return JSON.stringify(p).length - 2 * n`, "2",
		},
		"join": {`let p = [7]; for (let i = 0; i < n; i++) p = [p]; return String(p)`, "7"},
		"flat": {
			`let p = [7]; for (let i = 0; i < n; i++) p = [p]; return p.flat(Infinity)[0] === 7`, "true",
		},
		"regexp":         {`return new RegExp("(".repeat(n) + ")".repeat(n)).test("")`, "true"},
		"regexp classes": {`return new RegExp("(?=".repeat(n) + ")".repeat(n)).test("")`, "true"},
		"promises": {
			`let p = Promise.resolve(7); for (let i = 0; i < n; i++) { const q = p; p = Promise.resolve().then(() => q) } return p`,
			"7",
		},
		"error cause": {
			`let p = new Error("x"); for (let i = 0; i < n; i++) p = new Error("x", { cause: p }); throw p`,
			"throw: Error: x",
		},
		"concatenation": {`let s = "é"; for (let i = 0; i < n; i++) s = s + "x"; return s.length - n`, "1"},
		"iterators": {
			`let it = Iterator.from([7]); for (let i = 0; i < Math.min(n, 20000); i++) it = it.map(x => x); return it.next().value`,
			"7",
		},
	}

	limited := regexp.MustCompile(`^(cpu|heap|stack|throw: RangeError): `)
	for name, tt := range tests {
		run := func(t *testing.T, depth int) string {
			code := fmt.Sprintf("export function requestHandler() { const n = %d, h = {}; %s }", depth, tt.code)
			res := call(t, newTestEngine(), Limits{CPU: 3 * time.Second, Timeout: 5 * time.Minute}, ts(code))
			if res.err != nil {
				return res.err.Kind.String() + ": " + res.err.Message
			}
			return res.value
		}

		t.Run(name+"/shallow", func(t *testing.T) {
			if got := run(t, 3); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})

		t.Run(name+"/deep", func(t *testing.T) {
			takesLong(t)
			if got := run(t, 1_000_000); got != tt.want && !limited.MatchString(got) {
				t.Errorf("got %.200q, want %q or the error of a limit", got, tt.want)
			}
		})
	}
}
