package model

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// Each of these modules acts only on a request whose X-Act names its step, so that a test can try the steps in turn.
var actors = map[string]string{
	"early": `export const requestModifier = (ctx) => { if (acts(ctx)) return content() }`,
	"sends": `export const requestModifier = (ctx) => { if (acts(ctx)) ctx.send("content") }`,
	"picks": `export const fetchUpstream = (ctx) => { if (acts(ctx)) return content() }`,
	"late":  `export const responseModifier = (ctx) => { if (acts(ctx)) return content() }`,
	"saves": `export const errorHandler = (ctx) => { if (acts(ctx)) return content() }`,
	"whole": `export const requestHandler = content`,
	"check": `export const requestModifier = (ctx) => {
		if (!ctx.request().headers.has("X-Signed")) return new Response(null, { status: 401 });
		if (acts(ctx)) return content();
	}`,
	"session": `export const authenticate = (ctx) => ctx.request().headers.has("X-Session") && { sub: "carl" }`,
}

const actorPrelude = `const acts = (ctx) => ctx.request().headers.get("X-Act") === ctx.options.id;
const content = () => new Response("content", { headers: { "X-Leak": "content" } });
`

// orderedStep is a step whose position matters.
type orderedStep struct {
	fields     object
	credential string // the header that an unconditional guard needs
	responds   bool   // it responds with content as soon as it runs, if it is asked to
}

func drawOrderedStep(t *rapid.T, id string) orderedStep {
	module := func(name string) object { return object{"module": name, "options": object{"id": id}} }
	asked := "header({'X-Act': '" + id + "'})"
	step := pick(t, "step",
		orderedStep{object{"key-auth": object{"forward": true}}, "X-Api-Key", false},
		orderedStep{object{"authenticate": object{"module": "session"}}, "X-Session", false},
		orderedStep{object{"module": "check", "options": object{"id": id}, "guard": true}, "X-Signed", true},
		orderedStep{module("early"), "", true},
		orderedStep{module("sends"), "", true},
		orderedStep{module("picks"), "", true},
		orderedStep{object{"module": "whole", "when": asked}, "", true},
		orderedStep{object{"caddy": "respond content", "when": asked}, "", true},
		orderedStep{module("late"), "", false},
		orderedStep{module("saves"), "", false},
		orderedStep{object{"caddy": "respond /case/missing 404"}, "", false},
		orderedStep{object{"cache": object{"ttl": "1h"}}, "", false},
	)
	if step.responds && oneIn(t, "public", 5) {
		step.fields["public"] = true
	}

	return step
}

// Under strictGuards, no client gets a successful response until every guard has admitted it, except from a public
// step, and no upstream gets its value of another service's identity header. With or without that setting, the former
// holds for every route that audit calls guarded.
func TestStrictGuardsModel(t *testing.T) {
	count := mark.Sample(t, sampleCount, caseCount)
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "content", r.Header["X-User"], r.Header["X-Forwarded-Prefix"])
	}))
	t.Cleanup(upstream.Close)

	s, urls, key := start(t, "INFO"), []string{upstream.URL}, keyValue("default", "bob", 0)
	put := func(path string, fields object) { s.admin(t, http.MethodPut, path, toJSON(fields)) }
	for name, source := range actors {
		put(
			"/module/default/"+name,
			object{"payload": base64.StdEncoding.EncodeToString([]byte(actorPrelude + source))},
		)
	}

	put("/key/default/bob", object{"consumer": "bob", "value": key})
	put("/service/default/owner", object{"urls": urls, "identityHeaders": object{"X-User": "sub"}})
	seedtest.Check(t, 3*count, func(t *rapid.T) {
		var steps []orderedStep
		uses := [3][]object{{}, {}, {}}
		for level := range uses {
			for range pick(t, "steps", 2, 1, 0) {
				step := drawOrderedStep(t, fmt.Sprint(len(steps)))
				steps, uses[level] = append(steps, step), append(uses[level], step.fields)
			}
		}

		strict := !oneIn(t, "released", 4)
		s.admin(t, http.MethodPost, "/apply", toJSON(object{"operations": []object{
			{"kind": "namespace", "put": object{"name": "default", "strictGuards": strict, "use": uses[0]}},
			{"kind": "service", "put": object{"name": "second", "namespace": "default", "urls": urls, "use": uses[2]}},
			{"kind": "route", "put": object{
				"name": "case", "namespace": "default", "paths": []string{"/case/*"}, "service": "second",
				"use": uses[1],
			}},
		}}))

		promised := strict || s.accessOf(t, "case") == audit.Guarded
		for act := range len(steps) + 1 { // in the last round, no step acts
			for _, lacks := range []string{"nothing", "X-Api-Key", "X-Session", "X-Signed"} {
				header := http.Header{
					"X-Api-Key": {key}, "X-Session": {"1"}, "X-Signed": {"1"}, "X-Act": {fmt.Sprint(act)},
					"X-User": {"forged"}, "X-Forwarded-Prefix": {"/forged"},
				}

				delete(header, lacks)
				rejecter := slices.IndexFunc(steps, func(step orderedStep) bool { return step.credential == lacks })
				public := act < len(steps) && steps[act].fields["public"] == true
				exempt := public && act < rejecter
				early := act < len(steps) && steps[act].responds && !public &&
					slices.ContainsFunc(steps[act+1:], func(step orderedStep) bool { return step.credential != "" })

				for _, path := range []string{"/case/page", "/case/missing"} {
					got, err := harness.Do(t.Context(), harness.Request{URL: s.caddy.Site + path, Header: header})
					if err != nil {
						t.Fatalf("%v", err)
					}

					served := got.Status < 300 || strings.Contains(got.Body+got.Header.Get("X-Leak"), "content")
					var problem string
					switch {
					case strict && strings.Contains(got.Body, "forged"):
						problem = "the upstream got a forged header"
					case rejecter >= 0 && !exempt:
						if promised && served {
							problem = "a guard was avoided"
						}
					case path == "/case/page" && served == (strict && early):
						problem = "only early responses under strictGuards should be withheld"
					}
					if problem != "" {
						t.Fatalf("%s: %s, strict %t, step %d, no %s, %s\n%s",
							problem, path, strict, act, lacks, toJSON(uses), got)
					}
				}
			}
		}
	})
}

// accessOf returns what audit says of a route in the namespace default.
func (s *system) accessOf(t reporter, route string) string {
	var response struct{ Data audit.Report }
	err := json.Unmarshal(
		[]byte(s.admin(t, http.MethodGet, "/audit?namespace=default", "")),
		&response,
	)
	if err != nil {
		t.Fatalf("%v", err)
	}
	all := response.Data.Endpoints
	return all[slices.IndexFunc(all, func(e audit.Endpoint) bool { return e.Route == route })].Access
}
