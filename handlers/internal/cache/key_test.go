package cache

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
)

type steps []func(*http.Request)

func (s steps) run(r *http.Request) {
	for _, step := range s {
		step(r)
	}
}

func token(verifier *int, claims string) func(*http.Request) {
	return func(r *http.Request) {
		var who identity.Identity
		json.Unmarshal([]byte(claims), &who.Claims)
		request.SetIdentity(r, verifier, who)
	}
}

func consumer(verifier *int, name string) func(*http.Request) {
	return func(r *http.Request) {
		request.SetIdentity(r, verifier, identity.OfConsumer(&policy.Consumer{Name: name, JSON: []byte(name)}))
	}
}

func userID(name string) func(*http.Request) {
	return func(r *http.Request) {
		r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer).Set("http.auth.user.id", name)
	}
}

func certificate(der string) func(*http.Request) {
	return func(r *http.Request) {
		r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{Raw: []byte(der)}}}
	}
}

func route(name, rewrite string) func(*http.Request) {
	return func(r *http.Request) {
		request.StateOf(r).Route = name
		if rewrite != "" {
			r.URL.Path, r.URL.RawQuery, _ = strings.Cut(rewrite, "?")
		}
	}
}

func TestCachePartitions(t *testing.T) {
	a, b := new(int), new(int)
	const ada, bob = `{"sub":"ada"}`, `{"sub":"bob"}`
	clients := []steps{
		{},
		{route("a", "")},
		{route("b", "")},
		{userID("ada")},
		{userID("bob")},
		{certificate("ada")},
		{certificate("bob")},
		{certificate("ada"), userID("bob")},
		{consumer(a, "ada")},
		{consumer(a, "bob")},
		{token(a, ada)},
		{token(b, ada)},
		{token(a, bob)},
		{token(a, `{"sub":"ada","iss":"other"}`)},
		{token(a, `{}`)},
		{token(a, `{"org":{"ids":[1,null]}}`)},
		{token(a, `{"org":{"ids":[2,null]}}`)},
		{consumer(a, "ada"), token(b, ada)},
		{consumer(a, "bob"), token(b, ada)},
		{token(a, ada), token(b, ada)},
		{token(a, bob), token(b, ada)},
	}

	ct := newCacheTest(t, "")
	ct.responds(200, "Cache-Control: max-age=60")
	for range 2 {
		for i, client := range clients {
			ct.before = client.run
			if got := ct.request("GET /me", "").Body.String(); got != strconv.Itoa(i+1) {
				t.Errorf("client %d got response %s", i+1, got)
			}
		}
	}

	r := caddyhttp.PrepareRequest(
		httptest.NewRequest("GET", "/me", nil),
		caddy.NewReplacer(),
		request.DiscardWriter(),
		nil,
	)
	steps{route("a", "/b"), userID("ada"), consumer(a, "ada"), token(b, `{"sub":"ada","roles":["a",1]}`)}.run(r)
	if n := testing.AllocsPerRun(100, func() { keyOf(r, request.StateOf(r)) }); n > 0 {
		t.Errorf("a key takes %v allocations", n)
	}
}

func TestCacheWithUnverifiedAuthorization(t *testing.T) {
	for directive, want := range map[string]string{"public": "1", "s-maxage=60": "1", "must-revalidate": "2"} {
		ct := newCacheTest(t, "")
		ct.responds(200, "Cache-Control: max-age=60, "+directive)
		ct.before = token(new(int), `{}`)
		ct.request("GET /", "Authorization: a")
		if got := ct.request("GET /", "Authorization: b").Body.String(); got != want {
			t.Errorf("%s: got response %s, want %s", directive, got, want)
		}
		ct.before = userID("bob")
		if ct.request("GET /", "Authorization: a").Body.String() == "1" {
			t.Errorf("%s: another user got the response", directive)
		}
	}
}

func TestCacheInvalidatesAcrossRoutesAndUsers(t *testing.T) {
	for _, tt := range []struct{ getRewrite, change, rewrite string }{
		{"", "POST /v1/a", ""},
		{"/a", "POST /v1/a", "/a"},
		{"/item?id=a", "POST /v1/a", ""},
		{"", "POST /v1/a", "/write"},
		{"/a", "POST /v2/a", "/a"},
		{"/a", "PURGE /v1/a", ""},
		{"/a", "PURGE /v1/*", "/other"},
		{"/a", `{"host":"shop.test","path":"/a"}`, ""},
		{"/a", `{"host":"shop.test","path":"/other","clientPath":"/v1/*"}`, ""},
	} {
		ct := newCacheTest(t, `"purge":"192.0.2.1"`)
		ct.responds(200, "Cache-Control: max-age=60")
		ct.cache.env.Broadcast = func(_ context.Context, message []byte) error {
			if !strings.Contains(string(message), `"path":"`+tt.rewrite) {
				t.Errorf("broadcast %s, want the rewritten path %q in it", message, tt.rewrite)
			}
			return nil
		}

		reader := steps{route("read", tt.getRewrite), userID("ada")}
		ct.before = reader.run
		ct.request("GET /v1/a", "")
		ct.before = route("write", tt.rewrite)
		if tt.change[0] == '{' {
			ct.cache.Receive([]byte(tt.change))
		} else {
			ct.request(tt.change, "")
		}

		ct.before = reader.run
		if ct.request("GET /v1/a", "").Body.String() == "1" {
			t.Errorf("%+v: the response is still cached", tt)
		}
	}
}

func TestCacheRevalidatesAsTheUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, `"ttl":"1m","stale":"1h"`)
		ct.before = steps{consumer(new(int), "ada"), userID("ada")}.run
		ct.answer = func(w http.ResponseWriter, r *http.Request) error {
			_, err := fmt.Fprint(w, userOf(r, request.StateOf(r)).id.Subject, ct.asked.Load())
			return err
		}

		ct.request("GET /", "")
		time.Sleep(time.Minute)
		ct.request("GET /", "")
		synctest.Wait()
		if got := ct.request("GET /", "").Body.String(); got != "ada2" {
			t.Errorf("got %q", got)
		}
	})
}

func TestCacheSharesPublicResponses(t *testing.T) {
	verifier := new(int)
	ada, bob := token(verifier, `{"sub":"ada"}`), token(verifier, `{"sub":"bob"}`)
	examined := func(r *http.Request) { request.StateOf(r).Script.ClientExamined = true }
	clients := []steps{{ada}, {bob}, {ada}, {userID("eve")}, {}, {examined}, {bob, route("other", "")}}
	const shared, apart = "1111234", "1213456" // the response that each client gets

	for _, tt := range []struct{ share, control, sent, want string }{
		{"true", "public, max-age=60", "", shared},
		{"true", "s-maxage=60", "Authorization: a", shared},
		{"true", "s-maxage=60; Vary: accept-encoding, origin", "", shared},
		{"true", "s-maxage=60; Vary: X-Tenant", "", apart},
		{"true", "max-age=60, must-revalidate", "", apart},
		{"true", "s-maxage=60, private", "", "1234567"},
		{"false", "s-maxage=60", "", apart},
	} {
		ct := newCacheTest(t, `"share_public": `+tt.share)
		ct.responds(200, "Cache-Control: "+tt.control)
		var got strings.Builder
		for _, client := range clients {
			ct.before = client.run
			got.Write(ct.request("GET /", tt.sent).Body.Bytes())
		}
		if got.String() != tt.want {
			t.Errorf("%+v: got %s", tt, &got)
		}
	}
}

func TestCacheStopsSharing(t *testing.T) {
	for _, personal := range []string{"max-age=60", "s-maxage=60; Vary: X-User"} {
		synctest.Test(t, func(t *testing.T) {
			ct := newCacheTest(t, `"share_public": true`)
			want := func(user, what, body string) {
				t.Helper()
				ct.before = userID(user)
				if got := ct.request(what, "").Body.String(); got != body {
					t.Errorf("%s: %s by %s got response %s, want %s", personal, what, user, got, body)
				}
			}

			ct.responds(200, "Cache-Control: s-maxage=60")
			want("ada", "GET /", "1")
			want("eve", "PUT /", "2")
			want("bob", "GET /", "3")
			want("ada", "GET /", "3")
			time.Sleep(time.Hour)
			ct.responds(200, "Cache-Control: "+personal)
			want("ada", "GET /", "4")
			want("bob", "GET /", "5")
			want("bob", "GET /", "5")
		})
	}
}
