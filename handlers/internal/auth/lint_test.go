package auth

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

func TestTokenPolicyWarnings(t *testing.T) {
	where := policy.LintContext{Routed: func(path string) bool { return strings.HasPrefix(path, "/oauth2/") }}
	for _, tt := range []struct{ policy, options, want string }{
		{
			"both",
			`{"issuer": "https://id.test/realms/common", "claims": {"sub": "auth0|1", "dn": "CN=a,OU=b", "azp": "shop", "p": ["*"], "n": 42}, "headers": {"X-User": "sub"}}`,
			"",
		},
		{"both", `{"issuer": "https://id.test/organizations/v2.0"}`, "list the allowed tenant IDs"},
		{"both", `{"issuer": "https://id.test/.well-known/openid-configuration"}`, "remove /.well-known/"},
		{"both", `{"issuer": "https://a.test/, https://b.test/"}`, "use the policy auth"},
		{"both", `{"claims": {"role": "admin, editor"}}`, "write a list"},
		{"both", `{"claims": {"email": "*@a.test"}}`, "literally"},
		{"both", `{"claims": {"role": null}}`, "to be empty"},
		{"both", `{"claims": {"sub": "{path.id}"}}`, "does not replace {path.id} in claims.sub"},
		{"both", `{"claims": {"uid": [912345678901234567]}}`, "put it in quotes"},
		{"both", `{"claims": {"roles[0]": "a"}}`, "write one name"},
		{"both", `{"headers": {"X-User": "{http.auth.user.id}"}}`, "write one name"},
		{"both", `{"headers": {"roles": "X-Roles"}}`, "write X-Roles: roles"},
		{"both", `{"headers": {"X-User": "sub", "x-user": "email"}}`, "X-User twice"},
		{"both", `{"headers": {"host": "org"}}`, "cannot set Host"},
		{"jwt", `{"audience": []}`, "accepts any audience"},
		{"jwt", `{"audience": ["a,b"]}`, "write a list"},
		{"jwt", `{"jwks": "https://id.test/.well-known/openid-configuration"}`, "use its jwks_uri"},
		{
			"jwt",
			`{"key": "-----BEGIN PUBLIC KEY----- -----END PUBLIC KEY----- -----BEGIN PUBLIC KEY-----"}`,
			"only the first",
		},
		{"jwt", `{"cookie": "a, b"}`, "takes one name"},
		{"oidc", `{"callback": "/other"}`, "no route has the callback path"},
		{"oidc", `{"logout": "/other"}`, "no route has the logout path"},
		{"oidc", `{"callback": "/oauth2/*"}`, "no patterns"},
		{"oidc", `{"logout": "/oauth2/callback"}`, "are both"},
		{"oidc", `{"logged_out": "/oauth2/logout"}`, "name a public page"},
		{"oidc", `{"logged_out": "//a.test"}`, "add https:"},
		{"oidc", `{"params": {"client_secret": "x"}}`, "every browser"},
		{"oidc", `{"params": {"scopes": "x"}}`, "use the option scopes"},
		{"oidc", `{"params": {"login_hint": "{query.user}"}}`, "does not replace"},
		{"oidc", `{"claims": {"scope": "orders"}}`, "which ID tokens usually lack"},
		{"oidc", `{"scopes": []}`, "write [openid]"},
		{"oidc", `{"scopes": ["email,groups"]}`, "as one scope"},
		{"oidc", `{"issuer": "https://accounts.google.com", "scopes": "offline_access"}`, "does not support"},
		{"oidc", `{"issuer": "https://cognito-idp.test/pool"}`, "without logged_out"},
	} {
		for _, spec := range []policy.Spec{JWTSpec(), OIDCSpec()} {
			if tt.policy != "both" && tt.policy != spec.Name {
				continue
			}
			handler, _, err := spec.Decode(testEnv(), []byte(tt.options))
			if err != nil {
				t.Fatal(err)
			}

			got := strings.Join(handler.(policy.Linter).Lint(where), "\n")
			if !strings.Contains(got, tt.want) {
				t.Errorf("warnings for %s %s = %q, want one with %q", spec.Name, tt.options, got, tt.want)
			}
			if tt.want == "" && got != "" {
				t.Errorf("warnings for %s %s = %q, want none", spec.Name, tt.options, got)
			}
			if strings.Contains(got, "%!") {
				t.Errorf("warnings for %s %s = %q, want no formatting error in them", spec.Name, tt.options, got)
			}
		}
	}
}

func TestSiteVariableWarning(t *testing.T) {
	site := OIDC{ClientID: "{env.ID}", ClientSecret: "{env.SECRET}"}
	const want = "does not replace {env.ID} in client_id: write {$ID} in a Caddyfile"
	if got := site.Lint(policy.LintContext{}); len(got) != 1 || got[0] != want {
		t.Errorf("got %q", got)
	}
}
