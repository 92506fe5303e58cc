package auth

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// newProviderWithoutUnescaping returns a provider that seems to accept the secret in the header, but refuses it there.
func newProviderWithoutUnescaping(t *testing.T) *openid.Provider {
	id := openid.New(t)
	id.Revocation = http.StatusOK

	next := id.Config.Handler
	id.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			if r.PostFormValue("client_secret") != openid.ClientSecret {
				respondWithError(http.StatusUnauthorized, "invalid_client")(w, r)
				return
			}
			r.SetBasicAuth(r.PostFormValue("client_id"), openid.ClientSecret)
		}
		next.ServeHTTP(w, r)
	})
	return id
}

func TestSecretInBodyCoversLoginRenewalAndLogout(t *testing.T) {
	t.Parallel()
	id := newProviderWithoutUnescaping(t)
	s, failing := newWatchedShop(t, id.URL, `, "secret_in_body": true`)

	b := s.loggedIn(t)
	s.expire(b)
	b.want(data, s.URL, 200, "ada")
	b.get(html, s.URL+"/oauth2/logout")

	if got := failing(); got != "" || id.Renewed() != 1 {
		t.Errorf("got the failures %q and %d renewals, want none and 1", got, id.Renewed())
	}
}

func TestRefusedSecretNamesSecretInBody(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		secret, options string
		want            bool
	}{
		"escaped":           {secret: "dGVzdHMgb25seQ+/dGVzdHM=", want: true},
		"nothing to escape": {secret: "a-secret-of-plain-letters"},
		"already set":       {secret: "dGVzdHMgb25seQ+/dGVzdHM=", options: `, "secret_in_body": true`},
	} {
		t.Run(name, func(t *testing.T) {
			s, failing := newWatchedShop(t, newProviderWithoutUnescaping(t).URL, tt.options)
			s.policy.env.Secrets = testSecrets{"login": tt.secret}

			b := newBrowser(t)
			b.get(html, b.loginCallbackURL(s.URL))

			got := failing()
			if !strings.Contains(got, "is wrong") || strings.Contains(got, "secret_in_body") != tt.want {
				t.Errorf("got %q, want a wrong secret, and the option named: %t", got, tt.want)
			}
		})
	}
}
