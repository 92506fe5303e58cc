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
	"github.com/dgate-io/caddy-dgate/internal/gateway/steporder"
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
	id         string // the value of X-Act that makes it act
	fields     object
	credential string // the header that an unconditional guard needs
	responds   bool   // it responds with content as soon as it runs, if it is asked to
	public     bool   // it may do so before the guards
}

func drawOrderedStep(t *rapid.T, id string) orderedStep {
	module := func(name string) object { return object{"module": name, "options": object{"id": id}} }
	asked := "header({'X-Act': '" + id + "'})"
	step := pick(t, "step",
		orderedStep{fields: object{"key-auth": object{"forward": true}}, credential: "X-Api-Key"},
		orderedStep{fields: object{"authenticate": object{"module": "session"}}, credential: "X-Session"},
		orderedStep{
			fields:     object{"module": "check", "options": object{"id": id}, "guard": true},
			credential: "X-Signed",
			responds:   true,
		},
		orderedStep{fields: module("early"), responds: true},
		orderedStep{fields: module("sends"), responds: true},
		orderedStep{fields: module("picks"), responds: true},
		orderedStep{fields: object{"module": "whole", "when": asked}, responds: true},
		orderedStep{fields: object{"caddy": "respond content{header.X-Act}", "when": asked}, responds: true},
		orderedStep{fields: object{"caddy": "respond content", "when": asked}, responds: true, public: true},
		orderedStep{fields: module("late")},
		orderedStep{fields: module("saves")},
		orderedStep{fields: object{"caddy": "respond /case/missing 404"}},
		orderedStep{fields: object{"cache": object{"ttl": "1h"}}},
	)
	if step.responds && oneIn(t, "public", 5) {
		step.fields["public"] = true
		step.public = true
	}

	step.id = id
	return step
}

// No client gets a successful response until every guard has admitted it, except from a public step, and no upstream
// gets its value of another service's identity header.
func TestStrictGuardsModel(t *testing.T) {
	count := mark.Sample(t, sampleCount, caseCount)
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "content", r.Header["X-User"])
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

		s.admin(t, http.MethodPost, "/apply", toJSON(object{"operations": []object{
			{"kind": "namespace", "put": object{"name": "default", "use": uses[0]}},
			{"kind": "service", "put": object{"name": "second", "namespace": "default", "urls": urls, "use": uses[2]}},
			{"kind": "route", "put": object{
				"name": "case", "namespace": "default", "paths": []string{"/case/*"}, "service": "second",
				"use": uses[1],
			}},
		}}))

		steporder.Apply(steporder.Of(parseUse(uses[0]), parseUse(uses[1]), nil, parseUse(uses[2])), steps)
		promised := s.accessOf(t, "case") == audit.Guarded
		for act := range len(steps) + 1 { // in the last round, no step acts
			actor := "none"
			if act < len(steps) {
				actor = steps[act].id
			}

			for _, lacks := range []string{"nothing", "X-Api-Key", "X-Session", "X-Signed"} {
				header := http.Header{
					"X-Api-Key": {key}, "X-Session": {"1"}, "X-Signed": {"1"}, "X-Act": {actor},
					"X-User": {"forged"},
				}

				delete(header, lacks)
				rejecter := slices.IndexFunc(steps, func(step orderedStep) bool { return step.credential == lacks })
				public := act < len(steps) && steps[act].public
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
					case strings.Contains(got.Body, "forged"):
						problem = "the upstream got a forged header"
					case rejecter >= 0 && (!exempt || promised):
						if served {
							problem = "a guard was avoided"
						}
					case path == "/case/page" && served == early:
						problem = "only early responses should be withheld"
					}
					if problem != "" {
						t.Fatalf("%s: %s, step %s, no %s, %s\n%s",
							problem, path, actor, lacks, toJSON(uses), got)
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
