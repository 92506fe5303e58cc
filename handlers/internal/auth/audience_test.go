package auth

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

func TestMissingAudience(t *testing.T) {
	const (
		own        = `"issuer": "https://id.test"`
		google     = `"issuer": "https://accounts.google.com"`
		entra      = `"issuer": "https://login.microsoftonline.com/`
		googleKeys = `"jwks": "https://www.googleapis.com/`
	)
	optionsByRule := map[lint.Rule][]string{
		"": {
			own + `, "audience": "shop"`,
			own + `, "resource": "https://shop.test/mcp"`,
			own + `, "claims": {"aud": "shop"}`,
			own + `, "claims": {"azp": ["shop", "app"]}`,
			own + `, "claims": {"client_id": 42}`,
			own + `, "claims": {"appid": "shop"}`,
			own + `, "claims": {"cid": "shop"}`,
			own + `, "secret": "tokens"`,
			own + `, "key": "a key"`,
			google + `, "audience": "any"`,
		},
		lint.Defect: {
			own,
			own + `, "claims": {"role": "admin"}`,
			`"jwks": "https://id.test/keys"`,
			google + `, "claims": {"hd": "shop.test"}`,
			entra + tenantA + `/v2.0"`,
			`"issuer": "https://token.actions.githubusercontent.com/enterprise"`,
			`"issuer": "https://securetoken.google.com/shop", ` + googleKeys + `keys"`,
			googleKeys + `service_accounts/v1/jwk/ci@shop.iam.gserviceaccount.com"`,
		},
		lint.OpenGuard: {
			google,
			google + `, "claims": {}`,
			entra + `organizations/v2.0", "tenants": "` + tenantA + `"`,
			`"issuer": "https://token.actions.githubusercontent.com"`,
			googleKeys + `oauth2/v3/certs"`,
			googleKeys + `service_accounts/v1/jwk/securetoken@system.gserviceaccount.com"`,
		},
	}

	for want, list := range optionsByRule {
		for _, options := range list {
			handler, _, err := JWTSpec().Decode(testEnv(), []byte("{"+options+"}"))
			if err != nil {
				t.Fatal(err)
			}

			var got lint.Rule
			if defects, _ := handler.(*JWT).Findings(policy.LintContext{}).SplitDefects(); len(defects) > 0 {
				got = defects[0].Rule
			}
			if got != want {
				t.Errorf("the defect of {%s} is %q, want %q", options, got, want)
			}
		}
	}
}

func TestAnyAudience(t *testing.T) {
	id := openid.New(t)
	for options, want := range map[string]int{
		`"audience": "any"`: 200,
		`"audience": ["any"], "resource": "https://wiki.test"`: 200,
		`"audience": ["any", "wiki"]`:                          401,
		`"audience": "shop", "key_query": "token"`:             200,
		`"audience": "shop"`:                                   200,
	} {
		t.Run(options, func(t *testing.T) {
			step := newJWT(t, testEnv(), `{"issuer": %q, %s}`, id.URL, options)
			wantToken(t, step, id.Token(""), want)
		})
	}
}
