package model

import (
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// describeError is an errorHandler that responds with a line for each thing that it can learn about the error. It
// leaves out the text of the stack, which nothing promises.
const describeError = `
export const errorHandler = (ctx, error) => {
	const show = (value) => typeof value + " " + (typeof value === "object" ? JSON.stringify(value) : String(value));
	if (typeof error !== "object" || error === null) return new Response("error value: " + show(error) + "\n");

	const lines = ["class: " + error.constructor.name, "name: " + show(error.name), "message: " + show(error.message)];
	for (const key of Object.getOwnPropertyNames(error).sort()) {
		const kind = Object.keys(error).includes(key) ? "enumerable " : "hidden ";
		lines.push(kind + key + ": " + (key === "stack" ? typeof error.stack : show(error[key])));
	}
	return new Response(lines.map((line) => "error " + line + "\n").join(""));
};`

// failing returns a module whose requestModifier runs code.
func failing(code string) string {
	return `import { fail, sleep } from "dgate";
		import { verify } from "dgate/jwt";
		import { addCollection, getCollection } from "dgate/state";
		` + hookOf("requestModifier", code)
}

const (
	throwSDKError = `throw Object.assign(new Error("expired"), { status: 401, code: "key", details: { id: 1 } })`

	// The work must outlast the request. If it ends sooner, errorHandler may get the thrown value instead of a copy.
	workLater = `ctx.waitUntil(new Promise((done) => setTimeout(done, 30_000)));`
)

// waysToThrow are modules that fail. The body of the request is neither JSON nor a token, and DOWN stands for a URL at
// which nothing listens.
var waysToThrow = map[string]string{
	// The script creates the value.
	"error":       failing(`throw new Error("no")`),
	"subclass":    failing(`throw new (class OrderError extends Error { name = "OrderError" })("no")`),
	"cause":       failing(`throw new Error("no", { cause: "why" })`),
	"sdk":         failing(throwSDKError),
	"text-status": failing(`throw Object.assign(new Error("no"), { status: "UNAVAILABLE" })`),
	"frozen":      failing(`throw Object.freeze(new Error("no"))`),
	"object":      failing(`throw { status: 409, code: "taken" }`),
	"string":      failing(`throw "no"`),
	"null":        failing(`throw null`),
	"rejection":   failing(`return Promise.reject(new RangeError("no"))`),
	"synchronous": `export const requestModifier = () => { throw new Error("no") };`,
	"timer":       failing(`await new Promise(() => setTimeout(() => { throw new Error("no") }, 1))`),

	// A built-in of the language creates it.
	"missing-property": failing(`ctx.missing.property`),
	"decodeURI":        failing(`decodeURIComponent("%")`),
	"JSON.parse":       failing(`JSON.parse(ctx.request().body)`),
	"JSON.stringify":   failing(`const cycle = []; cycle.push(cycle); JSON.stringify(cycle)`),

	// An API of DGate creates it.
	"readJson":        failing(`ctx.request().readJson()`),
	"Response.json":   failing(`await new Response("{oops").json()`),
	"wrong-argument":  failing(`ctx.request().headers.set("not a name", "1")`),
	"fail":            failing(`fail("no")`),
	"sleep":           failing(`sleep("a while")`),
	"verify":          failing(`await verify(ctx.request().body, { secret: "a secret of at least thirty-two bytes" })`),
	"state-missing":   failing(`await getCollection("missing")`),
	"state-invalid":   failing(`await addCollection({ name: "not a name" })`),
	"URL":             failing(`new URL("not a URL")`),
	"atob":            failing(`atob("%")`),
	"TextDecoder":     failing(`new TextDecoder("utf-8", { fatal: true }).decode(new Uint8Array([255]))`),
	"structuredClone": failing(`structuredClone(() => {})`),
	"crypto.subtle":   failing(`await crypto.subtle.digest("SHA-0", new Uint8Array())`),
	"abort":           failing(`AbortSignal.abort().throwIfAborted()`),
	"fetch":           failing(`await fetch("DOWN")`),
	"service":         failing(`await service("down").fetch("/")`),

	// The script catches an error of DGate.
	"rethrown":    failing(`try { JSON.parse("{") } catch (error) { throw error }`),
	"with-status": failing(`try { JSON.parse("{") } catch (error) { throw Object.assign(error, { status: 400 }) }`),
	"replaced":    failing(`try { JSON.parse("{") } catch (error) { throw new Error(error.message) }`),

	// The hook has left work behind, so errorHandler gets a copy.
	"waitUntil-sdk":        failing(workLater + throwSDKError),
	"waitUntil-JSON.parse": failing(workLater + `JSON.parse("{")`),

	// Other hooks throw.
	"fetchUpstream":    hookOf("fetchUpstream", throwSDKError),
	"requestHandler":   hookOf("requestHandler", throwSDKError),
	"responseModifier": hookOf("responseModifier", throwSDKError),

	// The gateway gives up.
	"stack-limit":   failing(`const recurse = () => 1 + recurse(); recurse()`),
	"never-settles": failing(`await new Promise(() => {})`),
	"unreachable":   hookOf("fetchUpstream", `return service("down")`),
}

// playErrors records what errorHandler receives for each way to throw, in the module that throws and in another.
func playErrors(t *testing.T, b build) transcript {
	const namespace = "errors"
	g := startHookGateway(t, b)
	defer g.caddy.Kill() // a shutdown would wait for workLater
	g.createNamespace(t, b, namespace)

	module := func(name, source string) string {
		return putOperation("module", namespace, name, originalModule(source))
	}
	route := func(name string, steps ...object) string {
		return putOperation("route", namespace, name, object{
			"paths": []string{"/" + name}, "methods": []string{"*"}, "service": "up", "use": steps,
		})
	}

	results := transcript{}
	for _, way := range slices.Sorted(maps.Keys(waysToThrow)) {
		source := strings.ReplaceAll(waysToThrow[way], "DOWN", g.down)
		accepted := tryApply(t, g.caddy,
			module("both", source+describeError),
			module("handler", describeError),
			module("thrower", source),
			route("same-module", object{"module": "both"}),
			route("other-module", object{"module": "handler"}, object{"module": "thrower"}),
		)
		if !accepted {
			b.refuses(t, way)
			continue
		}

		for _, place := range []string{"same-module", "other-module"} {
			name := path.Join("errors", way, place)
			results[name] = g.describedError(t, place)

			// Otherwise a case that does not throw would compare nothing.
			if b.source == currentSource && !strings.Contains(results[name], "\nerror ") {
				t.Errorf("%s: got %q, want the response of errorHandler", name, results[name])
			}
		}
	}

	return results
}

// describedError returns the response of a route with [describeError]. The body keeps its lines, so that
// .ci/differences.txt can accept a change of one property and of no other.
func (g *hookGateway) describedError(t *testing.T, route string) string {
	answer, err := harness.Do(t.Context(), harness.Request{
		Method: http.MethodPost, URL: g.caddy.Site + "/" + route, Body: strings.NewReader("{oops"),
	})
	if err != nil {
		t.Fatalf("POST /%s on %s: %v", route, g.caddy.Program, err)
	}
	return maskUnstable(fmt.Sprintf("client status: %d\n%s", answer.Status, answer.Body))
}
