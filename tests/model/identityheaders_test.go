package model

import (
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// verified is what the steps have established about a caller who has valid credentials of every kind.
type verified struct{ user, role, consumer, subject string }

func (v verified) headers() map[string]string {
	if v.user == "" {
		v.user = v.subject
	}
	return map[string]string{"X-User": v.user, "X-Role": v.role, "X-Consumer": v.consumer}
}

// identityStep is a step with its effect on the identity, which is nil if it verifies nobody.
type identityStep struct {
	fields object
	verify func(*verified)
}

func identitySteps(provider string) []identityStep {
	key := func(v *verified) { v.consumer, v.subject = "bob", "bob" }
	session := func(v *verified) { v.user, v.role = "carl", "" }
	login := object{"authenticate": object{"module": "forger"}}
	return []identityStep{
		{object{"key-auth": object{}}, key},
		{object{"key-auth": object{"headers": object{"X-Role": "plan"}}}, key},
		{login, session},
		{object{"auth": object{"any": []object{{"jwt": object{"secret": "tokens"}}, login}}}, session},
		{
			object{"caddy": "basic_auth {\nada " + passwordHash() + "\n}", "guard": true},
			func(v *verified) { v.subject = "ada" },
		},
		{
			object{"oidc": object{"issuer": provider, "client_id": "shop", "secret": "login"}},
			func(v *verified) { v.user, v.role = "eve", "Billing Admin" },
		},
		{object{"module": "forger"}, nil},
		{object{"module": "forger", "guard": true}, nil},
		{object{"caddy": "request_header X-Consumer forged"}, nil},
		{object{"cache": object{"ttl": "1h"}}, nil},
	}
}

// forger sets identity headers without authority.
const forger = `export const authenticate = () => ({ sub: "carl", consumer: "forged" });
export const requestModifier = (ctx) => { ctx.request().headers.set("x-user", "forged") };`

const relay = `import { service } from "dgate";
export const requestHandler = () => service("owner").fetch("/", { headers: { "X-User": "forged", "X-Role": "forged" } });`

// Every identity header that an upstream receives equals the verified identity or is absent, however the request gets
// there, and whatever the client, the site's forward_auth, steps and hooks have put in it.
func TestIdentityHeadersModel(t *testing.T) {
	arrived := make(chan http.Header, 2)
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/verify" {
			w.Header().Set("X-Role", "forged")
			return
		}
		arrived <- r.Header.Clone()
	}))
	t.Cleanup(upstream.Close)

	s := startWith(t, "INFO", harness.Replace(caddyfile, "\tdgate\n}", `forward_auth /case/asked/* `+upstream.URL+` {
		uri /verify
		copy_headers X-Role
	}
	dgate
}`))

	put := func(t reporter, path string, fields object) { s.admin(t, http.MethodPut, path, toJSON(fields)) }
	for name, source := range map[string]string{"forger": forger, "relay": relay} {
		put(t, "/module/default/"+name, object{"payload": base64.StdEncoding.EncodeToString([]byte(source))})
	}
	key := keyValue("default", "bob", 0)
	put(t, "/key/default/bob", object{"consumer": "bob", "value": key})

	cases := 0
	seedtest.Check(t, caseCount, func(t *rapid.T) {
		put(t, "/service/default/owner", object{
			"urls":            []string{upstream.URL},
			"identityHeaders": object{"x-user": "sub", "X-Role": "role", "X-Consumer": "consumer"},
			"proxy":           pick(t, "proxy", nil, object{"flush_interval": -1}),
		})

		var want verified
		use := []object{}
		for range pick(t, "steps", 0, 1, 2, 3, 4) {
			step := pick(t, "step", identitySteps(s.generator.provider)...)
			if oneIn(t, "skipped", 4) {
				step.fields["when"] = "method('DELETE')"
			} else if step.verify != nil {
				step.verify(&want)
			}
			use = append(use, step.fields)
		}

		route := object{"paths": []string{"/case/*"}, "use": use}
		maps.Copy(route, pick(t, "way",
			object{"service": "owner"},
			object{"service": "owner", "modules": []string{"forger"}},
			object{"modules": []string{"relay"}},
			object{"use": slices.Concat(use, []object{{"module": "relay"}})},
			object{"service": "up", "use": slices.Concat([]object{{"mirror": object{"service": "owner"}}}, use)},
		))

		put(t, "/route/default/case", route)
		cases++
		got, err := harness.Do(t.Context(), harness.Request{
			URL: fmt.Sprint(s.caddy.Site, pick(t, "path", "/case/", "/case/asked/"), cases),
			Header: http.Header{
				"X-Api-Key": {
					key,
				},
				"Authorization": {"Basic " + basicCredential.value},
				"Cookie":        {s.sessions[2].value},
				"X-User":        {"forged", "twice"},
				"x-role":        {"forged"},
				"X-Consumer":    {"forged"},
				"Connection":    {pick(t, "connection", "keep-alive", "X-User")},
			},
		})
		if err != nil || got.Status != http.StatusOK {
			t.Fatalf("route %s: a request with valid credentials = %v, %v, want status 200", toJSON(route), got, err)
		}

		select {
		case header := <-arrived:
			for name, value := range want.headers() {
				if got := strings.Join(header[name], ", "); got != value {
					t.Fatalf("route %s: the upstream got %s: %q, want %q", toJSON(route), name, got, value)
				}
			}
		case <-time.After(harness.Patience):
			t.Fatalf("route %s: the upstream got no request", toJSON(route))
		}
	})
}
