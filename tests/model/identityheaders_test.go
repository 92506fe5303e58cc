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
	login := object{"authenticate": object{"module": "login"}}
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

// These modules name a consumer, and set an identity header, without authority.
const (
	forgingLogin = `export const authenticate = () => ({ sub: "carl", consumer: "forged" });`
	forger       = `export const requestModifier = (ctx) => { ctx.request().headers.set("x-user", "forged") };`
)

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
	for name, source := range map[string]string{"login": forgingLogin, "forger": forger, "relay": relay} {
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

// namingSteps returns the steps that set X-User from a verified identity.
func namingSteps(provider string) []object {
	return []object{
		{"key-auth": object{"headers": object{"x-user": "id"}}},
		{"jwt": object{"secret": "tokens", "headers": object{"X-User": "sub"}}},
		{"auth": object{"any": []object{{"key-auth": object{"headers": object{"X-User": "plan"}}}}, "optional": true}},
		{"oidc": object{
			"issuer": provider, "client_id": "shop", "secret": "login", "headers": object{"X-User": "sub"},
		}},
		{"caddy": "request_header X-User {http.auth.user.id}"},
	}
}

// Whichever resource of a namespace sets an identity header or has a login, no upstream gets the client's own header,
// the login's cookie or its password, however the request gets there. What the site sets arrives, and so do the
// client's other headers and cookies.
func TestOtherRoutesModel(t *testing.T) {
	arrived := make(chan http.Header, 2)
	upstream := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		arrived <- r.Header.Clone()
	}))
	t.Cleanup(upstream.Close)

	s := startWith(t, "INFO", harness.Replace(caddyfile, "\tdgate\n}", `request_header /site/kiosk/* X-User kiosk
	route {
		dgate {
			fallthrough
		}
		reverse_proxy `+upstream.URL+`
	}
}`))

	put := func(t reporter, path string, fields object) { s.admin(t, http.MethodPut, path, toJSON(fields)) }
	for name, source := range map[string]string{
		"idle":    `export const requestModifier = () => {}`,
		"chooser": `import { service } from "dgate"; export const fetchUpstream = () => service("open")`,
		"worker":  `import { service } from "dgate"; export default { fetch: (r) => service("open").fetch(r) }`,
	} {
		put(t, "/module/default/"+name, object{"payload": base64.StdEncoding.EncodeToString([]byte(source))})
	}
	s.admin(t, http.MethodDelete, "/route/default/route2", "") // it takes all paths, so that nothing would fall through
	put(t, "/secret/default/staff", object{"data": "ada:" + passwordHash()})
	urls := []string{upstream.URL}
	put(t, "/service/default/open", object{"urls": urls})

	seedtest.Check(t, caseCount, func(t *rapid.T) {
		steps := []object{
			pick(t, "naming step", namingSteps(s.generator.provider)...),
			{"basic-auth": object{"secret": "staff", "forward": oneIn(t, "forward", 2)}},
			{"oidc": object{"issuer": s.generator.provider, "client_id": "shop", "secret": "login", "cookie": "login"}},
		}
		uses := map[string][]object{}
		for _, step := range steps {
			step["when"] = "method('DELETE')"
			holder := pick(t, "holder", "other route", "other service", "namespace", "route")
			uses[holder] = append(uses[holder], step)
		}

		route := object{"name": "case", "namespace": "default", "paths": []string{"/case/*"}, "use": uses["route"]}
		withStep := func(step object) []object { return append(slices.Clone(uses["route"]), step) }
		maps.Copy(route, pick(t, "way",
			object{"service": "open"},
			object{"service": "open", "modules": []string{"idle"}},
			object{"service": "up", "modules": []string{"chooser"}},
			object{"service": "up", "use": append([]object{{"module": "chooser"}}, uses["route"]...)},
			object{"modules": []string{"worker"}},
			object{"use": withStep(object{"module": "worker"})},
			object{"service": "up", "use": withStep(object{"mirror": object{"service": "open"}})},
		))
		resources := toJSON(object{"operations": []object{
			{"kind": "namespace", "put": object{"name": "default", "use": uses["namespace"]}},
			{"kind": "service", "put": object{
				"name": "other", "namespace": "default", "urls": urls, "use": uses["other service"],
			}},
			{"kind": "route", "put": object{
				"name": "other", "namespace": "default", "paths": []string{"/other"}, "use": uses["other route"],
				"service": pick(t, "other route's service", "open", "other"),
			}},
			{"kind": "route", "put": route},
		}})
		s.admin(t, http.MethodPost, "/apply", resources)

		for path, wantUser := range map[string]string{"/case/page": "", "/site/page": "", "/site/kiosk/page": "kiosk"} {
			got, err := harness.Do(t.Context(), harness.Request{URL: s.caddy.Site + path, Header: http.Header{
				"X-User":        {"kiosk"},
				"X-Other":       {"mine"},
				"Authorization": {"Basic " + basicCredential.value},
				"Cookie":        {"login=secret; theme=dark; login.1=secret"},
			}})
			if err != nil || got.Status != http.StatusOK {
				t.Fatalf("%s = %v, %v, want status 200\n%s", path, got, err, resources)
			}

			select {
			case header := <-arrived:
				want := map[string]string{
					"X-User": wantUser, "X-Other": "mine", "Authorization": "", "Cookie": "theme=dark",
				}
				for name, value := range want {
					if got := strings.Join(header[name], ", "); got != value {
						t.Fatalf("%s: the upstream got %s: %q, want %q\n%s", path, name, got, value, resources)
					}
				}
			case <-time.After(harness.Patience):
				t.Fatalf("%s: the upstream got no request\n%s", path, resources)
			}
		}
	})
}
