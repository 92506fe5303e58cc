package model

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// playHooks crosses these tables with each other. playTimers and playVMs use the habits too.

func hookOf(name, body string) string {
	return `import { service } from "dgate"; export const ` + name + ` = async (ctx, arg) => { ` + body + ` };`
}

// habits are modules as users write them, in addition to [fixture.HeaderRules]. UPSTREAM stands for the service's URL.
var habits = map[string]string{
	"none": fixture.HeaderModule("", ""),
	"defaults": fixture.HeaderModule(`ctx.setHeader("Cache-Control", "max-age=300"); ctx.setHeader("Vary", "Origin");
		ctx.setHeader("Content-Security-Policy", "frame-ancestors 'none'")`, ""),
	"own-cookie": fixture.HeaderModule(`ctx.response().cookie("own", "1")`, `up.headers.del("Set-Cookie")`),
	"edit-request": fixture.HeaderModule(`const r = ctx.request();
		r.headers.set("X-A", "hook"); r.headers.del("Cookie"); r.path = "/edited"; r.host = "inner.test"`, ""),
	"inspect": fixture.HeaderModule(`const r = ctx.request();
		r.headers.set("X-Seen", JSON.stringify([r.headers.get("Missing"), r.headers.get("Host"), r.headers.get("X-A"),
			Object.keys(r.headers).sort(), ctx.query().get("missing"), r.path, ctx.consumer?.name]))`,
		`up.headers.set("X-Seen", JSON.stringify([up.status, up.statusCode, up.headers.get("Set-Cookie")]))`),
	"refuse": hookOf("requestModifier",
		`if (!ctx.request().headers.get("X-API-Key")) return new Response("no", { status: 403 })`),
	"throw-early": hookOf("requestModifier", `throw new Error("early")`),
	"throw-late":  hookOf("responseModifier", `throw new Error("late")`),
	"edit-body":   hookOf("responseModifier", `arg.writeBody((await arg.readBody()) + "!")`),
	"redact": hookOf("responseModifier", `const users = await arg.readJson();
		arg.writeJson(users.map(({ password, ...rest }) => ({ seen: true, ...rest })))`),
	"reword":  hookOf("errorHandler", `return Response.json({ code: arg.status }, { status: arg.status })`),
	"swallow": hookOf("errorHandler", `return Response.json({ code: arg.status })`),
	"error-page": hookOf("errorHandler", `const page = await service("up").fetch("/errors/" + arg.status);
		return new Response(await page.text(), { status: arg.status })`),
	"resend-on-error": hookOf("errorHandler", `return service("up").fetch(ctx.request())`),
	"resend":          hookOf("requestHandler", `return service("up").fetch(ctx.request())`),
	"respond":         hookOf("requestHandler", `return new Response("hook", { headers: { "X-A": "hook" } })`),
	"own-proto": hookOf("requestHandler",
		`return service("up").fetch("/", { headers: { "X-Forwarded-Proto": "https" } })`),
	"fetch-return": hookOf("requestHandler", `return fetch("UPSTREAM/fetched", ctx.request())`),
	"fetch-read": hookOf("requestHandler",
		`return Response.json(await (await fetch("UPSTREAM/fetched", ctx.request())).text())`),
	"choose-url":     hookOf("fetchUpstream", `return "UPSTREAM/chosen"`),
	"choose-service": hookOf("fetchUpstream", `return service("up")`),
	"choose-nothing": hookOf("fetchUpstream", ``),
	"worker": `export default { async fetch(request) {
		const response = await fetch(request);
		const copy = new Response(response.body, response);
		copy.headers.append("X-A", "worker");
		return copy;
	} }`,
}

// awaitWholeBody names the modules of [hookSources] that respond only when the upstream's body has ended, and so have
// no open responses. The first three read that body. As a step, the last one waits although it replaces the response.
var awaitWholeBody = []string{"edit-body", "redact", "fetch-read", "returned"}

// surrounding is what a route has besides the module: the steps after it, and other fields.
type surrounding struct {
	steps  []object
	fields object
}

// isUnreleased reports whether a step has one of the [unreleasedPolicies].
func (s surrounding) isUnreleased() bool {
	return slices.ContainsFunc(s.steps, func(step object) bool {
		return slices.ContainsFunc(unreleasedPolicies, func(name string) bool { return step[name] != nil })
	})
}

var (
	useKey   = object{"key-auth": object{}}
	useCache = object{"cache": object{}}
	useJWT   = object{"jwt": object{"issuer": staff, "secret": "tokens"}}

	headersOfStep = object{"Anthropic-Workspace-Id": "team", "OpenAI-Project": "team", "X-B": "team"}
)

var surroundings = map[string]surrounding{
	"alone":     {},
	"key":       {steps: []object{useKey}},
	"limit":     {steps: []object{{"rate-limit": object{"limit": 4, "window": "month"}}}},
	"password":  {steps: []object{{"basic-auth": object{"secret": "passwords"}}}},
	"grpc-web":  {steps: []object{{"grpc-web": object{}}}},
	"once":      {steps: []object{{"idempotency": object{}}}},
	"messages":  {steps: []object{{"websocket": object{"allow_http": true}}}},
	"in-flight": {steps: []object{{"concurrency": object{"limit": 100}}}},
	"cache":     {steps: []object{useCache}},
	"jwt-cache": {steps: []object{useJWT, useCache}},
	"probe": {steps: []object{
		{"caddy": "respond ok", "when": "{header.X-API-Key} == ''", "public": true},
		useKey,
	}},
	"quota": {steps: []object{
		{"key-auth": object{}, "when": "{header.Authorization} == ''"},
		{"jwt": useJWT["jwt"], "when": "{header.Authorization} != ''"},
		{"rate-limit": object{"limit": 1, "window": "month"}},
	}},
	"equal-headers": {steps: []object{{"cors": object{"origins": []string{origin}}}, {"caddy": "header X-A step"}}},
	"prefix":        {fields: object{"stripPath": true, "forwardPrefix": true, "preserveHost": true}},
	"down":          {fields: object{"service": "down"}},
	"provider": {
		steps:  []object{{"headers": object{"request_set": headersOfStep}}, {"llm": object{}}},
		fields: object{"service": "provider"},
	},
}

// exchange is a request, and how the upstream responds to it.
type exchange struct {
	name, method, path, body string
	key                      bool   // the client sends the API key of ada
	token                    string // the user whose token the client sends
	header                   http.Header

	status   int
	response http.Header // in a Location, HOST stands for the Host of the request
	content  string
	drops    int // the number of times that the upstream closes the connection instead
}

var sharable = http.Header{"Cache-Control": {"public, s-maxage=600"}}

// exchanges run in this order, so that later ones meet the caches and counters of earlier ones. Unless an exchange says
// otherwise, its client sends both credentials of ada.
var exchanges = []exchange{
	{name: "guest"},
	{name: "key", key: true},
	{name: "token", token: "ada"},
	{
		name: "headers", header: http.Header{"X-A": {"1", "2"}, "Cookie": {"a=1"}, "Origin": {origin}},
		response: http.Header{"X-A": {"up"}, "Set-Cookie": {"a=2", "b=2"}, "Server": {"up"}, "Vary": {"Cookie"}},
	},
	{
		name:     "restricted",
		response: http.Header{"Cache-Control": {"private, no-store"}, "Content-Security-Policy": {"script-src 'self'"}},
	},
	{name: "forwarded", header: http.Header{"X-Forwarded-Proto": {"https"}, "X-Forwarded-For": {"192.0.2.1"}}},
	{
		name:   "same-header", // as headersOfStep
		header: http.Header{"Anthropic-Workspace-Id": {"team"}, "Openai-Project": {"team"}, "X-B": {"team"}},
	},
	{name: "public", path: "/catalog", response: sharable},
	{name: "public-for-bob", path: "/catalog", token: "bob", response: sharable},
	{
		name:     "json",
		method:   http.MethodPost,
		body:     `{"a":1}`,
		response: http.Header{"Content-Type": {"application/json"}},
		content:  `[{"id": 9007199254740993, "name": "Zo\u00eb", "password": "x", "price": 1.50, "tags": [ {"a": 1} ]}]`,
	},
	{name: "redirect", status: http.StatusFound, response: http.Header{"Location": {"/moved"}}},
	{name: "redirect-to-route", status: http.StatusFound, response: http.Header{"Location": {"http://HOST/docs/"}}},
	{
		name: "redirect-to-slash", path: "/docs",
		status: http.StatusMovedPermanently, response: http.Header{"Location": {"http://HOST/docs/"}},
	},
	{
		name: "redirect-deeper", path: "/docs",
		status: http.StatusFound, response: http.Header{"Location": {"http://HOST/docs/login"}},
	},
	{
		name: "redirect-to-same", path: "/docs/",
		status: http.StatusFound, response: http.Header{"Location": {"http://HOST/docs/"}},
	},
	{name: "unavailable", status: http.StatusServiceUnavailable},
	{name: "dropped-delete", method: http.MethodDelete, drops: 1},
	{name: "dropped-post", method: http.MethodPost, body: "order", drops: 100},
}
