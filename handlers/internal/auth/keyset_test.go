package auth

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

func TestOddKeysStopNoLogin(t *testing.T) {
	id := openid.New(t)
	intercept(id, "/keys", func(w http.ResponseWriter, _ *http.Request, own http.Handler) {
		keys := editedResponseBody(own, "/keys", `[`, `[{"kid":"odd","kty":"EC","crv":"P-256","x":"AQ","y":"AQ"},`)
		w.Write(regexp.MustCompile(`"([\w-]{43})"`).ReplaceAll(keys, []byte(`"$1="`))) // pads the signing key
	})

	for name, logIn := range map[string]func(*testing.T, *policy.Env){
		"jwt": func(t *testing.T, env *policy.Env) {
			wantToken(t, newJWT(t, env, `{"issuer": %q, "audience": "shop"}`, id.URL), id.Token(""), 200)
		},
		"oidc": func(t *testing.T, env *policy.Env) {
			s, b := newRoute(t, env, id.URL, ""), newBrowser(t)
			b.want(html, b.loginCallbackURL(s.URL), 303, s.URL)
			b.want(data, s.URL, 200, "ada")
		},
	} {
		t.Run(name, func(t *testing.T) {
			env, events := testEnv(), new(event.Log)
			env.Values.Store(event.ValueKey{}, events)
			logIn(t, env)

			got := events.Events()
			if len(got) != 1 || !strings.HasSuffix(got[0].Message, `key "odd"`) {
				t.Errorf("the events are %+v, want one that names the key odd", got)
			}
		})
	}
}
