package auth

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/openid"
)

const discoveryPath = "/.well-known/openid-configuration"

// intercept lets fn handle one path of a provider. fn gets the provider's own handler.
func intercept(id *openid.Provider, path string, fn func(w http.ResponseWriter, r *http.Request, own http.Handler)) {
	own := id.Config.Handler
	id.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == path {
			fn(w, r, own)
		} else {
			own.ServeHTTP(w, r)
		}
	})
}

// editedResponseBody returns the body of a GET response with one replacement.
func editedResponseBody(h http.Handler, path, from, to string) []byte {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return []byte(strings.Replace(w.Body.String(), from, to, 1))
}

const tenantA, tenantB = "aaaaaaaa-2222-3333-4444-555555555555", "bbbbbbbb-2222-3333-4444-555555555555"

// newEntra returns a multi-tenant provider, given the tenants in the claims tid and iss and in the key's issuer.
func newEntra(t *testing.T, tid, iss, key string) (id *openid.Provider, issuer string) {
	id = openid.New(t)
	of := func(tenant string) string { return id.URL + "/" + tenant + "/v2.0" }
	id.Claims = map[string]any{"tid": tid, "iss": of(iss)}
	intercept(id, "/organizations/v2.0"+discoveryPath, func(w http.ResponseWriter, _ *http.Request, own http.Handler) {
		w.Write(editedResponseBody(own, discoveryPath, id.URL+`"`, of("{tenantid}")+`"`))
	})
	intercept(id, "/keys", func(w http.ResponseWriter, _ *http.Request, own http.Handler) {
		w.Write(editedResponseBody(own, "/keys", `"kid"`, `"issuer":"`+of(key)+`","kid"`))
	})
	return id, of("organizations")
}

func TestEntraTenants(t *testing.T) {
	for name, tt := range map[string]struct {
		tid, iss, key string
		token, login  int
	}{
		"allowed":               {tenantA, tenantA, "{tenantid}", 200, 303},
		"own key":               {tenantA, tenantA, tenantA, 200, 303},
		"not listed":            {tenantB, tenantB, "{tenantid}", 401, 403},
		"iss of another tenant": {tenantA, tenantB, "{tenantid}", 401, 403},
		"key of another tenant": {tenantA, tenantA, tenantB, 401, 403},
		"no tid":                {"", "organizations", "{tenantid}", 401, 403},
	} {
		t.Run(name, func(t *testing.T) {
			id, issuer := newEntra(t, tt.tid, tt.iss, tt.key)
			tenants := `, "tenants": "` + strings.ToUpper(tenantA) + `"`
			wantToken(t, newJWT(t, testEnv(), `{"issuer": %q%s}`, issuer, tenants), id.Token(""), tt.token)
			s, b := newShop(t, issuer, tenants), newBrowser(t)

			// completes iss
			b.want(
				html,
				strings.Replace(b.loginCallbackURL(s.URL), "&state", "/"+tenantA+"/v2.0&state", 1),
				tt.login,
				"",
			)
			b.want(data, s.URL, tt.token, "")
			if tt.token != 200 {
				return
			}

			s.editSession(b, expireSession)
			b.want(data, s.URL, 200, "ada")
			b.want(data, newShop(t, issuer, `, "tenants": "`+tenantB+`"`).URL, 403, "not listed in tenants")

			unlisted := newShop(t, issuer, "")
			b.want(data, unlisted.URL, 403, "not listed in tenants")
			newBrowser(t).want(html, unlisted.URL, 503, "list the allowed tenant IDs")
			wantToken(t, newJWT(t, testEnv(), `{"issuer": %q}`, issuer), id.Token(""), 401)
		})
	}
}

func expireSession(s *session) { s.Renew, s.End = time.Time{}, time.Time{} }

func TestDiscoveryOfAnotherIssuer(t *testing.T) {
	newBrowser(t).want(html, newShop(t, openid.New(t).URL+"/", "").URL, 503, "the discovery document has the issuer")
}

// A Kubernetes API server has a private CA, and serves its keys only as application/jwk-set+json.
func TestPrivateCA(t *testing.T) {
	id := openid.New(t)
	intercept(id, "/keys", func(w http.ResponseWriter, r *http.Request, own http.Handler) {
		if accept := r.Header.Get("Accept"); accept != "" && !strings.Contains(accept, "application/jwk-set+json") {
			w.WriteHeader(http.StatusNotAcceptable)
			return
		}
		own.ServeHTTP(w, r)
	})

	id.Server = httptest.NewTLSServer(id.Config.Handler)
	t.Cleanup(id.Close)
	id.Claims = map[string]any{"kubernetes.io": map[string]any{"namespace": "shop"}}
	ca := fmt.Sprintf(`, "ca": %q`, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: id.Certificate().Raw}))
	env := testEnv()
	wantToken(
		t, newJWT(t, env, `{"issuer": %q, "claims": {"kubernetes.io.namespace": "shop"}%s}`, id.URL, ca), id.Token(""),
		200,
	)

	wantToken(t, newJWT(t, env, `{"issuer": %q}`, id.URL), id.Token(""), 503)

	s, b := newShop(t, id.URL, ca), newBrowser(t)
	b.Transport = id.Client().Transport
	b.want(html, newShop(t, id.URL, "").URL, 503, "certificate")
	b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
}

func TestKeysLastWhileUsed(t *testing.T) {
	id, env := openid.New(t), testEnv()
	var down atomic.Bool
	failWhile(id, "/keys", &down, 503, "")
	first := newJWT(t, env, `{"issuer": %q}`, id.URL)
	wantToken(t, first, id.Token(""), 200)
	down.Store(true)

	second := newJWT(t, env, `{"issuer": %q, "audience": "shop"}`, id.URL)
	first.Cleanup()
	wantToken(t, second, id.Token(""), 200)
	wantToken(t, newJWT(t, testEnv(), `{"issuer": %q}`, id.URL), id.Token(""), 503)
	second.Cleanup()
	wantToken(t, newJWT(t, env, `{"issuer": %q}`, id.URL), id.Token(""), 503)
}

func failWhile(id *openid.Provider, path string, down *atomic.Bool, status int, code string) {
	intercept(id, path, func(w http.ResponseWriter, r *http.Request, own http.Handler) {
		if !down.Load() {
			own.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error": %q}`, code)
	})
}

func TestBusyProviderKeepsSession(t *testing.T) {
	for _, tt := range []struct {
		path   string
		status int
		code   string
	}{{"/token", 503, ""}, {"/token", 429, ""}, {"/token", 400, "temporarily_unavailable"}, {"/keys", 503, ""}} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			id := openid.New(t)
			var down atomic.Bool
			failWhile(id, tt.path, &down, tt.status, tt.code)
			b := newBrowser(t)
			b.want(html, b.loginCallbackURL(newShop(t, id.URL, "").URL), 303, "")

			s := newShop(t, id.URL, "") // a node without cached keys
			s.editSession(b, expireSession)
			down.Store(true)
			b.want(html, s.URL, 503, "")
			down.Store(false)

			// go-oidc hands out the error of a key request until that request's goroutine has ended. Without the pause
			// between renewals, the next one can be earlier than that.
			for status, end := 503, time.Now().Add(time.Minute); status == 503 && time.Now().Before(end); {
				for _, r := range s.policy.provider.renewals.Values() {
					r.lastAttempt = time.Time{}
				}
				status, _ = b.get(html, s.URL)
			}

			b.want(html, s.URL, 200, "ada")
		})
	}
}

func TestValidSessionDoesNotWaitForRenewal(t *testing.T) {
	s, b := newShop(t, openid.New(t).URL, ""), newBrowser(t)
	b.want(html, b.loginCallbackURL(s.URL), 303, "")
	client := &oauthClient{OIDC: s.policy, cookieSecret: s.cookieSecret()}
	s.editSession(b, func(due *session) {
		due.Renew = time.Time{}
		running := client.renewalOf(due)
		running.mu.Lock()
		t.Cleanup(running.mu.Unlock)
	})
	b.Timeout = time.Minute
	b.want(data, s.URL, 200, "ada")
}
