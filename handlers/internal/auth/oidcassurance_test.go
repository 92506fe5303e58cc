package auth

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

func TestLoginAssurance(t *testing.T) {
	type claims = map[string]any
	now := time.Now().Unix()
	hour, yesterday := `"max_age": "3600"`, now-24*3600
	for _, tt := range []struct {
		params  string
		claims  claims
		problem string
	}{
		{hour, claims{"auth_time": now}, ""},
		{hour, claims{"auth_time": yesterday, "iat": yesterday}, "older than params.max_age"},
		{hour, nil, "no auth_time"},
		{`"max_age": 0`, claims{"auth_time": yesterday, "iat": yesterday}, ""},
		{`"max_age": 0`, claims{"auth_time": yesterday, "iat": now}, "older than params.max_age"},
		{`"max_age": "5m"`, nil, ""},
		{`"acr_values": "otp key"`, claims{"acr": "key"}, ""},
		{`"acr_values": "otp key"`, claims{"acr": "password"}, "not in params.acr_values"},
		{`"acr_values": "otp"`, nil, "not in params.acr_values"},
		{`"acr_values": "idp:staff tenant:acme"`, nil, ""},
		{`"acr_values": "idp:staff otp"`, nil, "not in params.acr_values"},
	} {
		t.Run(tt.params, func(t *testing.T) {
			id := openid.New(t)
			id.Claims = tt.claims
			strict, lax, b := newShop(t, id.URL, `, "params": {`+tt.params+`}`), newShop(t, id.URL, ""), newBrowser(t)
			warnings := fmt.Sprint(strict.policy.Lint(policy.LintContext{}))
			if strings.Contains(warnings, "cannot enforce") != strings.Contains(tt.params, "5m") {
				t.Errorf("got the warnings %s", warnings)
			}
			if tt.problem == "" {
				b.want(html, b.loginCallbackURL(strict.URL), 303, strict.URL)
				b.want(data, strict.URL, 200, "ada")
				return
			}

			b.want(html, b.loginCallbackURL(strict.URL), 403, tt.problem)
			// The session of a route that demands less is no way in.
			b.want(html, b.loginCallbackURL(lax.URL), 303, lax.URL)
			b.want(data, strict.URL, 401, tt.problem)
			b.want(html, strict.URL, 303, id.URL+"/login")
		})
	}
}

func TestLoginHints(t *testing.T) {
	for _, tt := range []struct {
		hints   string
		status  int
		problem string
	}{
		{`["max_age", "acr_values"]`, 303, ""},
		{`"max_age"`, 403, "params.acr_values"},
		{`"acr_values"`, 403, "params.max_age"},
	} {
		id, b := openid.New(t), newBrowser(t)
		s := newShop(t, id.URL, `, "params": {"max_age": "60", "acr_values": "otp"}, "hints": `+tt.hints)
		b.want(html, s.URL, 303, "acr_values=otp")
		b.want(html, b.loginCallbackURL(s.URL), tt.status, tt.problem)
	}
}

func TestCallbackWithoutIssuer(t *testing.T) {
	for legacy, status := range map[bool]int{false: 502, true: 303} {
		id, b := openid.New(t), newBrowser(t)
		id.Legacy = legacy
		b.want(html, strings.Replace(b.loginCallbackURL(newShop(t, id.URL, "").URL), "iss=", "other=", 1), status, "")
	}
}

func TestUnverifiedEmail(t *testing.T) {
	for _, tt := range []struct {
		verified any
		trust    bool
		want     int
	}{
		{true, false, 200},
		{nil, false, 200},
		{false, false, 403},
		{"false", false, 403},
		{0, false, 403},
		{false, true, 200},
	} {
		id, b := openid.New(t), newBrowser(t)
		id.Claims = map[string]any{"email_verified": tt.verified}
		trust := fmt.Sprintf(`, "trust_unverified_email": %t`, tt.trust)
		required := trust + `, "claims": {"email": "ada@a.test"}`
		wantToken(t, newJWT(t, testEnv(), `{"issuer": %q%s}`, id.URL, required), id.Token(""), tt.want)

		s := newShop(t, id.URL, trust)
		b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
		if _, page := b.get(data, s.URL); strings.Contains(page, "@") != (tt.want == 200) {
			t.Errorf("%+v: the upstream gets %q", tt, page)
		}

		b.want(data, newShop(t, id.URL, required).URL, tt.want, "")
	}
}
