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
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// loginSites has what each site does before dgate, by its host. APP stands for the application.
var loginSites = map[string]string{
	"plain":        "",
	"forward-auth": forwardAuth,
	"some-log-in":  "@known header X-Session *\n" + strings.Replace(forwardAuth, "APP", "@known APP", 1),
	"header":       "request_header X-User {header.X-Session}",
	"office":       "@office client_ip 10.0.0.0/8\nrequest_header @office X-Role staff",
	"office-only":  "@outside not client_ip 10.0.0.0/8\nerror @outside 403",
}

const (
	forwardAuth = "forward_auth APP {\nuri /verify\ncopy_headers X-User\n}"
	noOwnLogin  = "[] []" // ends the page of a client that has neither the application's cookie nor its token
	appKey      = "the-key-that-all-users-of-the-app-share"
	checkModule = `export const requestModifier = (ctx) => {
		const user = ctx.request().headers.get("X-Session");
		if (!user) return new Response("log in", { status: 401 });
		ctx.request().headers.set("X-User", user);
	};`
	loginModule = `export const authenticate = (ctx) => {
		const { headers } = ctx.request();
		if (headers.get("X-Forwarded-For").startsWith("10.")) headers.set("X-Role", "staff");
		if (headers.has("X-Session")) return { sub: headers.get("X-Session") };
	};`
)

var customLogin = object{"authenticate": object{"module": "login", "headers": object{"X-Subject": "sub"}}}

// loginSteps are ways to tell the application about a client.
var loginSteps = map[string]object{
	"key":          {"key-auth": object{}},
	"ip":           {"ip": object{"allow": "10.0.0.0/8"}},
	"module":       {"module": "check"},
	"guard":        {"module": "check", "guard": true},
	"forward_auth": {"caddy": forwardAuth, "guard": true},
	"header":       {"caddy": "request_header X-User {header.X-Session}"},
	"role":         {"caddy": "request_header X-Role staff"},
	"authenticate": customLogin,
	"or a guest":   {"auth": object{"optional": true, "any": []object{customLogin}}},
	"or a key":     {"auth": object{"any": []object{customLogin, {"key-auth": object{}}}}},
	"token": {"auth": object{
		"optional": true, "any": []object{{"jwt": object{"secret": "tokens", "headers": object{"X-Subject": "sub"}}}},
	}},
}

// Adding a cache, as a step or to the site, changes no client's status, and no body unless the response is public. The
// application tells users apart by the headers that sites and steps set, and by its own cookie and token. It never
// sends Vary. A client with that cookie or token may get the page that it would get without them.
func TestCacheKeepsUsersApart(t *testing.T) {
	mark.Thorough(t)
	s, clients := startLoginSites(t), loginClients(t)
	cases, hits := 0, map[string]int{}
	seedtest.Check(t, 150, func(t *rapid.T) {
		cases++
		host := "plain"
		if oneIn(t, "directives", 2) {
			host = pick(t, "site", slices.Sorted(maps.Keys(loginSites))...)
		}

		use := drawLoginSteps(t)
		cached, cachedHost := use, "cached-"+host
		if !oneIn(t, "on the site", 4) {
			at := len(use) - min(pick(t, "steps after the cache", 0, 0, 0, 1), len(use))
			cached, cachedHost = slices.Insert(slices.Clone(use), at, object{"cache": object{"ttl": "1h"}}), host
		}

		for name, use := range map[string][]object{"with": cached, "without": use} {
			route := toJSON(object{"name": name, "paths": []string{"/" + name + "/*"}, "service": "app", "use": use})
			s.admin(t, http.MethodPut, "/route", strings.ReplaceAll(route, "APP", s.upstream))
		}
		control := pick(t, "Cache-Control", "", "max-age=600", "max-age=600,must-revalidate", "public,max-age=600")

		get := func(host, route string, client http.Header) *harness.Answer {
			client = client.Clone()
			client.Set("Host", host)
			url := fmt.Sprintf("%s/%s/%d?%s", s.caddy.Site, route, cases, control)
			got, err := harness.Do(t.Context(), harness.Request{URL: url, Header: client})
			if err != nil || got.Status >= 500 {
				t.Fatalf("GET %s on host %s = %v, %v, want a status below 500", url, host, got, err)
			}
			return got
		}

		for _, client := range rapid.Permutation(clients).Draw(t, "clients") {
			got, want := get(cachedHost, "with", client), get(host, "without", client)
			if got.Status != want.Status {
				t.Fatalf("with the cache, %v got\n%s\nwant the same status as without it:\n%s", client, got, want)
			}
			if strings.HasSuffix(got.Body, noOwnLogin) && !strings.HasSuffix(want.Body, noOwnLogin) {
				guest := client.Clone()
				guest.Del("Cookie")
				guest.Del("X-App-Token")
				want = get(host, "without", guest)
			}
			if got.Body != want.Body && !strings.Contains(control, "public") {
				t.Fatalf("with the cache, %v got\n%s\nwant the same body as without it:\n%s", client, got, want)
			}
			if isHit(outcome{header: got.Header}) {
				hits[control]++
			}
		}
	})

	if !seedtest.Default() || t.Failed() {
		return
	}
	if len(hits) < 4 {
		t.Errorf("cache hits by Cache-Control = %v, want hits for all 4 values", hits)
	}
}

func drawLoginSteps(t *rapid.T) []object {
	use := []object{}
	for range pick(t, "steps", 0, 1, 1, 2, 2, 3) {
		step := maps.Clone(loginSteps[pick(t, "step", slices.Sorted(maps.Keys(loginSteps))...)])
		if when := pick(t, "when", "", "", "{header.X-Session} != ''", "client_ip('10.0.0.0/8')"); when != "" {
			step["when"] = when
		}
		use = append(use, step)
	}
	return use
}

// loginClients returns the headers of guests and users, in the office and outside.
func loginClients(t *testing.T) (all []http.Header) {
	for _, address := range []string{"10.0.0.1", "192.0.2.1"} {
		for _, client := range []http.Header{
			{},
			{"X-Session": {"ada"}},
			{"X-Session": {"bob"}},
			{"Cookie": {"session=cat"}},
			{"Cookie": {"session=dan"}},
			{"X-App-Token": {"eve"}},
			{"Authorization": {"Bearer " + sign(t, tokenSecret, staff, "ada", time.Hour)}},
		} {
			client.Set("X-Forwarded-For", address)
			client.Set("X-API-Key", appKey)
			all = append(all, client)
		}
	}

	return all
}

func startLoginSites(t *testing.T) *system {
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch user := r.Header.Get("X-Session"); {
		case r.URL.Path != "/verify":
			w.Header().Set("Cache-Control", r.URL.RawQuery)
			fmt.Fprint(w, r.Header["X-User"], r.Header["X-Subject"], r.Header["X-Role"])
			fmt.Fprint(w, r.Header["Cookie"], r.Header["X-App-Token"])
		case user == "":
			w.WriteHeader(http.StatusUnauthorized)
		default:
			w.Header().Set("X-User", user)
		}
	}))
	t.Cleanup(app.Close)
	var text strings.Builder
	text.WriteString(harness.Replace(caddyfile, "storage memory", "storage memory\ndirectives forward_auth"))
	for host, site := range loginSites {
		fmt.Fprintf(&text, "http://%s:{$SITE_PORT} {\n%s\ndgate\n}\n", host, site)
		fmt.Fprintf(&text, "http://cached-%s:{$SITE_PORT} {\n%s\ndgate_cache {\nttl 1h\n}\ndgate\n}\n", host, site)
	}

	config := strings.NewReplacer("APP", app.URL, "{$LOG_LEVEL}", "INFO").Replace(text.String())
	s := &system{caddy: harness.Start(t, config), upstream: app.URL}
	put := func(kind string, fields object) { s.admin(t, http.MethodPut, "/"+kind, toJSON(fields)) }
	put("service", object{"name": "app", "urls": []string{app.URL}})
	put("secret", object{"name": "tokens", "data": tokenSecret})
	put("module", object{"name": "login", "payload": base64.StdEncoding.EncodeToString([]byte(loginModule))})
	put("module", object{"name": "check", "payload": base64.StdEncoding.EncodeToString([]byte(checkModule))})
	put("consumer", object{"name": "app"})
	put("key", object{"name": "app", "consumer": "app", "value": appKey})
	return s
}
