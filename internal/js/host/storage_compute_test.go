package host_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
)

func newComputeHost() hosttest.Host {
	h := newStorageHost(storage.New(), "ns")
	h.Prelude += `import { getOrSetCache } from "dgate/storage";
		const sleep = (seconds) => new Promise((done) => setTimeout(done, seconds * 1000));`
	return h
}

func TestGetOrSetCache(t *testing.T) {
	newComputeHost().Run(t, map[string]hosttest.Case{
		"null is a value": {Code: `setCache("a", null); return getOrSetCache("a", () => 1)`, Want: `null`},
		"a copy":          {Code: `return typeof await getOrSetCache("b", () => new Date())`, Want: `"string"`},
		"twice in a call": {Code: `return Promise.all([1, 2].map((n) => getOrSetCache("c", () => n)))`, Want: `[1,1]`},
		"no function": {
			Code: `await getOrSetCache("d", 1)`, Err: `TypeError: getOrSetCache: expected a function, got number`,
		},
		"no value": {
			Code: `await getOrSetCache("e", () => {})`,
			Err:  `TypeError: getOrSetCache: undefined cannot be kept: it is not JSON`,
		},
		"no ttl": {
			Code: `await getOrSetCache("f", () => ({}), { ttl: (v) => v.expires_in })`,
			Err:  `TypeError: getOrSetCache: the ttl function returned undefined, expected a number of seconds`,
		},
	})
}

// The first call starts to compute. Five others arrive a second later, each on its own VM.
func TestGetOrSetCacheAcrossCalls(t *testing.T) {
	const slow = `getOrSetCache("k", async () => { await sleep(10); %s }, { ttl: (v) => v.length }).catch(() => {});`
	succeeds := fmt.Sprintf(slow, `return "first"`)
	for name, tt := range map[string]struct {
		first, others string
		after         string // the cached value, and how many of the others have computed
	}{
		"shared":      {"await " + succeeds, `"first"`, `["first",null]`},
		"expires":     {"await " + succeeds + "await sleep(6)", `"first"`, `[null,null]`},
		"leaves":      {succeeds + "await sleep(5)", `"other"`, `["other",1]`},
		"times out":   {"await " + fmt.Sprintf(slow, "await sleep(100)"), `"other"`, `["other",1]`},
		"aborted":     {"await " + fmt.Sprintf(slow, `throw { name: "AbortError" }`), `"other"`, `["other",1]`},
		"fails":       {"await " + fmt.Sprintf(slow, `throw new RangeError("no")`), `"RangeError: no"`, `[null,null]`},
		"invalidated": {succeeds + `await sleep(5); deleteCache("k"); await sleep(6)`, `"first"`, `[null,null]`},
		"replaced":    {succeeds + `await sleep(5); setCache("k", 1); await sleep(6)`, `"first"`, `[1,null]`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				defer time.Sleep(time.Second) // esbuild leaves a sleeping goroutine
				h := newComputeHost()
				first := h
				first.Limits.Timeout = time.Minute
				var calls sync.WaitGroup
				calls.Go(func() { first.Eval(t, tt.first) })

				for range 5 {
					calls.Go(func() {
						got, err := h.Eval(t, `await sleep(1);
							return getOrSetCache("k", async () => {
								setCache("runs", getCache("runs") + 1);
								await sleep(1);
								return "other";
							}).catch(String)`)
						if got != tt.others {
							t.Errorf("a waiting call got %s, %v, want %s", got, err, tt.others)
						}
					})
				}

				calls.Wait()
				if got, err := h.Eval(t, `return [getCache("k"), getCache("runs")]`); got != tt.after {
					t.Errorf("afterwards: %s, %v, want %s", got, err, tt.after)
				}
			})
		})
	}
}

// A waiting caller gets its copy in the same way on any VM, so these cases use one.
func TestGetOrSetCacheSharesErrors(t *testing.T) {
	h := newComputeHost()
	h.Globals = append(fetch.Globals(), domexception.Global())
	cases := map[string]hosttest.Case{}
	for name, tt := range map[string]struct{ thrown, seen, want string }{
		"properties": {
			`Object.assign(new TypeError("no"), { status: 401, code: "x", body: { a: [1] } })`,
			`[e instanceof TypeError, String(e), { ...e }, e.stack === first.stack]`,
			`[true,"TypeError: no",{"status":401,"code":"x","body":{"a":[1]}},true]`,
		},
		"own class": {
			`new (class extends RangeError { status = 429; get name() { return "Slow" } })("down")`,
			`[e instanceof RangeError, String(e), e.status]`, `[true,"Slow: down",429]`,
		},
		"cause": {
			`new Error("a", { cause: Object.assign(new SyntaxError("b", { cause: "c" }), { code: 1 }) })`,
			`[Object.keys(e), e.cause instanceof SyntaxError, e.cause.code, e.cause.cause]`, `[[],true,1,"c"]`,
		},
		"aggregate": {
			`new AggregateError([new URIError("a"), 1], "all")`,
			`[e instanceof AggregateError, e.message, e.errors.map(String)]`, `[true,"all",["URIError: a","1"]]`,
		},
		"DOMException": {
			`new DOMException("late", "TimeoutError")`,
			`[e instanceof DOMException, String(e), e.code]`, `[true,"TimeoutError: late",23]`,
		},
		"not JSON": {
			`((e) => Object.assign(e, { self: e, big: 1n, status: 500 }))(new Error("no"))`, `{ ...e }`,
			`{"status":500}`,
		},
		"response": {
			`Object.assign(new Error(), { response: new Response("", { status: 403 }) })`,
			`[e.response.ok, e.response.status]`, `[false,403]`,
		},
		"object": {
			`{ status: 401, cause: new Error("a") }`, `[e instanceof Error, e.status, e.cause.message]`,
			`[false,401,"a"]`,
		},
		"string":    {`"no"`, `e`, `"no"`},
		"null":      {`null`, `e`, `null`},
		"undefined": {`undefined`, `typeof e`, `"undefined"`},
		"BigInt":    {`1n`, `e.message`, `"getOrSetCache: compute threw a value that cannot be copied"`},
	} {
		cases[name] = hosttest.Case{Want: tt.want, Code: fmt.Sprintf(
			`const get = (compute) => getOrSetCache(%q, compute).then(() => "no failure", (e) => e);
			const [first, e] = await Promise.all([get(async () => { throw %s }), get(() => 1)]);
			return %s`, name, tt.thrown, tt.seen,
		)}
	}

	h.Run(t, cases)
}
