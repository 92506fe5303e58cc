// Package openid is an OpenID provider for tests. Its only user is ada, who needs no password.
package openid

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"
)

// What the provider knows its only client by.
const (
	ClientID     = "shop"
	ClientSecret = "a secret of 30 characters or so"
)

// Provider is a server that runs until the test ends. Set the fields while nobody uses it.
type Provider struct {
	*httptest.Server
	// Ask shows a page with the links #ada and #cancel. Without it ada is logged in at once.
	Ask bool
	// CallbackPath is the only path to which it sends visitors back. Default: any.
	CallbackPath string
	// Expired has all access tokens expire before they arrive.
	Expired bool
	// Legacy does not advertise the parameter iss of callbacks.
	Legacy bool
	// Padding makes ID tokens as large as those with many groups.
	Padding string
	// Lasting has the token that renews a session work more than once.
	Lasting bool
	// UserInfo is the answer of the UserInfo endpoint. Without it there is none.
	UserInfo string
	// Claims are added to ID tokens, and replace ada's claims of the same name.
	Claims map[string]any
	// OneIDToken sends no ID token when a session is renewed.
	OneIDToken bool
	// Revocation is the status with which the revocation endpoint responds. Without it there is none.
	Revocation int
	// SecretInForm accepts only the authentication method client_secret_post.
	SecretInForm bool

	t   testing.TB
	key atomic.Pointer[jose.JSONWebKey] // that signs

	mu      sync.Mutex
	codes   map[string]url.Values // what was asked for, by code
	refresh string                // the token that works, once
	renewed int
}

// New starts a provider.
func New(t testing.TB) *Provider {
	t.Helper()
	p := &Provider{t: t, codes: map[string]url.Values{}}
	p.Rotate(elliptic.P256())
	mux := http.NewServeMux()

	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		about := map[string]any{
			"issuer":                                p.URL,
			"jwks_uri":                              p.URL + "/keys",
			"authorization_endpoint":                p.URL + "/login",
			"token_endpoint":                        p.URL + "/token",
			"end_session_endpoint":                  p.URL + "/end?a=b",
			"id_token_signing_alg_values_supported": []string{p.key.Load().Algorithm},
			"response_types_supported":              []string{"code"},
			"subject_types_supported":               []string{"public"},
			"code_challenge_methods_supported": []string{
				"S256",
			},
			"authorization_response_iss_parameter_supported": !p.Legacy,
		}
		if p.UserInfo != "" {
			about["userinfo_endpoint"] = p.URL + "/userinfo"
		}

		if p.Revocation != 0 {
			about["revocation_endpoint"] = p.URL + "/revoke"
		}
		if p.SecretInForm {
			about["token_endpoint_auth_methods_supported"] = []string{"client_secret_post"}
		}

		answer(w, http.StatusOK, about)
	})

	mux.HandleFunc("/userinfo", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, p.UserInfo) })
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, http.StatusOK, jose.JSONWebKeySet{Keys: []jose.JSONWebKey{p.key.Load().Public()}})
	})
	mux.HandleFunc("/login", p.login)
	mux.HandleFunc("POST /token", p.token)
	mux.HandleFunc("POST /revoke", p.revoke)

	mux.HandleFunc("/end", func(w http.ResponseWriter, r *http.Request) {
		if after := r.FormValue("post_logout_redirect_uri"); after != "" {
			http.Redirect(w, r, after, http.StatusFound) //nolint:gosec // the test has asked for it
		}
	})

	p.Server = httptest.NewServer(mux)
	t.Cleanup(p.Close)
	return p
}

// Renewed returns how often a session was to be renewed.
func (p *Provider) Renewed() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.renewed
}

// Rotate replaces the key that tokens are signed with. The new one has the ID of the old.
func (p *Provider) Rotate(curve elliptic.Curve) {
	p.t.Helper()
	key, err := ecdsa.GenerateKey(curve, rand.Reader)
	if err != nil {
		p.t.Fatal(err)
	}
	p.key.Store(&jose.JSONWebKey{Key: key, KeyID: "1", Algorithm: fmt.Sprintf("ES%d", curve.Params().BitSize)})
}

func (p *Provider) login(w http.ResponseWriter, r *http.Request) {
	if !strings.HasSuffix(r.FormValue("redirect_uri"), p.CallbackPath) {
		http.Error(w, "this redirect URL is not registered", http.StatusBadRequest)
		return
	}

	code, asked := rand.Text(), r.URL.Query()
	p.mu.Lock()
	p.codes[code] = asked
	p.mu.Unlock()
	back := asked.Get("redirect_uri") + "?" +
		url.Values{"code": {code}, "state": {asked.Get("state")}, "iss": {p.URL}}.Encode()
	if !p.Ask {
		http.Redirect(w, r, back, http.StatusFound) //nolint:gosec // the test has asked for it
		return
	}

	w.Header().Set("Content-Type", "text/html")
	fmt.Fprintf(w, `<!doctype html><title>Log in</title><a id="ada" href="%s">I am ada</a>`, html.EscapeString(back))

	canceled := asked.Get("redirect_uri") + "?" +
		url.Values{"error": {"access_denied"}, "state": {asked.Get("state")}, "iss": {p.URL}}.Encode()
	fmt.Fprintf(w, ` <a id="cancel" href="%s">Cancel</a>`, html.EscapeString(canceled))
}

func (p *Provider) token(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	asked, ok := p.codes[r.FormValue("code")]
	delete(p.codes, r.FormValue("code"))
	ok = ok && oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) == asked.Get("code_challenge") &&
		r.FormValue("redirect_uri") == asked.Get("redirect_uri")
	if r.FormValue("grant_type") == "refresh_token" {
		p.renewed++
		ok = r.FormValue("refresh_token") == p.refresh
	}

	if !p.fromClient(r) || !ok {
		answer(w, http.StatusBadRequest, map[string]any{"error": "invalid_grant"})
		return
	}
	expires := 3600
	if p.Expired {
		expires = -1
	}

	tokens := map[string]any{
		"access_token": "x", "token_type": "Bearer", "expires_in": expires, "id_token": p.Token(asked.Get("nonce")),
	}
	if p.OneIDToken && r.FormValue("grant_type") == "refresh_token" {
		delete(tokens, "id_token")
	}
	if resource := r.FormValue("resource"); resource != "" { // RFC 8707
		tokens["access_token"] = p.sign(map[string]any{"aud": resource, "scope": asked.Get("scope")})
	}

	// as OpenID Connect Core, 11 has it
	if !strings.Contains(asked.Get("scope"), "offline_access") || asked.Get("prompt") == "consent" {
		if p.refresh == "" || !p.Lasting {
			p.refresh = rand.Text()
		}
		tokens["refresh_token"] = p.refresh
	}

	answer(w, http.StatusOK, tokens)
}

func (p *Provider) revoke(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Revocation == http.StatusOK && p.fromClient(r) && r.PostFormValue("token") == p.refresh {
		p.refresh = ""
	}
	w.WriteHeader(p.Revocation)
}

func (p *Provider) fromClient(r *http.Request) bool {
	id, secret, _ := r.BasicAuth()
	secret, _ = url.QueryUnescape(secret)
	if p.SecretInForm {
		id, secret = r.PostFormValue("client_id"), r.PostFormValue("client_secret")
	}
	return id == ClientID && secret == ClientSecret
}

// Token returns an ID token of ada.
func (p *Provider) Token(nonce string) string {
	return p.sign(map[string]any{"aud": ClientID, "email": "ada@a.test", "nonce": nonce, "padding": p.Padding})
}

// sign returns a token of ada with some claims.
func (p *Provider) sign(claims map[string]any) string {
	key := p.key.Load()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Algorithm), Key: key}, nil)
	if err != nil {
		p.t.Error(err)
		return ""
	}

	text, err := jwt.Signed(signer).Claims(map[string]any{
		"iss": p.URL, "sub": "ada", "exp": time.Now().Add(time.Hour).Unix(),
	}).
		Claims(claims).Claims(p.Claims).Serialize()
	if err != nil {
		p.t.Error(err)
	}

	return text
}

func answer(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(value)
}
