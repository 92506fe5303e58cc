package auth

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

func TestProtectedResource(t *testing.T) {
	const (
		options  = `{"issuer": "https://%s.test", "secret": "k", "resource": "https://api.test/mcp", "claims": {"scope": "read write"}}`
		metadata = metadataPrefix + "/mcp"
		pointer  = `resource_metadata="https://api.test` + metadata + `", scope="read write"`
	)

	j := newJWT(t, new(policy.Env), options, "a")
	either := newAuth(t, `{"any": [{"key-auth": {}}, {"jwt": `+options+`}, {"jwt": `+options+`}]}`, "a", "b")
	for handler, issuers := range map[policy.Handler]string{
		j: `"https://a.test"`, either: `"https://a.test","https://b.test"`,
	} {
		for _, tt := range []struct {
			method, path, claims string
			status               int
			want                 string // in the body or the challenges
		}{
			{
				"GET",
				metadata,
				"",
				200,
				`{"resource":"https://api.test/mcp","authorization_servers":[` + issuers +
					`],"bearer_methods_supported":["header"],"scopes_supported":["read","write"]}`,
			},
			{"OPTIONS", metadata, "", 204, ""},
			{"POST", metadata, "", 405, ""},
			{"GET", metadata + "/../../../mcp", "", 401, ""},
			{"POST", "/mcp", "", 401, "Bearer " + pointer},
			{"POST", "/mcp", `"aud": "https://api.test/other", "scope": "read write"`, 401, `", ` + pointer},
			{"POST", "/mcp", `"aud": "https://api.test/mcp", "scope": "read"`, 403, `", ` + pointer},
			{"POST", "/mcp", `"aud": "https://api.test/mcp", "scope": "read write"`, http.StatusTeapot, ""},
		} {
			r, _ := preparedRequest()
			r.Method, r.URL.Path = tt.method, tt.path
			if tt.claims != "" {
				r.Header.Set(authorization, "Bearer "+hmacToken(t, `"iss": "https://a.test", `+tt.claims))
			}

			w := httptest.NewRecorder()
			if err := handler.ServeHTTP(w, r, caddyhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error {
				return caddyhttp.Error(http.StatusTeapot, nil)
			})); err != nil {
				w.Code = request.StatusOf(err)
			}
			got := w.Body.String() + strings.Join(w.Header().Values("WWW-Authenticate"), "\n")
			if w.Code != tt.status || !strings.Contains(got, tt.want) {
				t.Errorf(
					"%T, %s %s with %s: %d %s; want %d %s", handler, tt.method, tt.path, tt.claims, w.Code, got,
					tt.status, tt.want,
				)
			}
		}
	}

	unrouted := policy.LintContext{Routed: func(path string) bool { return path != metadata }}
	if warnings := j.Lint(unrouted); len(warnings) != 1 || !strings.Contains(warnings[0], metadata) {
		t.Errorf("without the path, the warnings are %q", warnings)
	}
	for options, want := range map[string]string{
		`{"secret": "k", "resource": "https://api.test"}`:                "needs issuer",
		`{"secret": "k", "issuer": "a", "resource": "/mcp"}`:             "must be the URL",
		`{"secret": "k", "issuer": "a", "resource": "https://a.test/#"}`: "must be the URL",
		`{"secret": "k", "issuer": "a", "resource": "https://{host}/a"}`: "must be the URL",
	} {
		if _, err := provisionJWT(t, new(policy.Env), options); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", options, err, want)
		}
	}
}

func TestAdvertisedScopes(t *testing.T) {
	const options = `{"issuer": "https://login.microsoftonline.com/1/v2.0", "secret": "k", "resource": "https://api.test", "claims": {"scp": "tools"}%s}`
	if got := newJWT(t, new(policy.Env), options, "").Lint(policy.LintContext{}); len(got) != 1 ||
		!strings.Contains(got[0], "set scopes") {
		t.Errorf("without scopes, the warnings are %q", got)
	}

	j := newJWT(t, new(policy.Env), options, `, "scopes": "api://shop/tools"`)
	if got := j.oauthResource.extendChallenge("Bearer"); !strings.HasSuffix(got, `scope="api://shop/tools"`) ||
		j.Lint(policy.LintContext{}) != nil {
		t.Errorf("the challenge is %s, with the warnings %q", got, j.Lint(policy.LintContext{}))
	}
	if claim := j.requiredClaims.describeUnmet(map[string]any{"scp": "tools"}); claim != "" {
		t.Errorf("a token with the short name lacks %s", claim)
	}
	if _, err := provisionJWT(t, new(policy.Env), `{"secret": "k", "scopes": "a"}`); err == nil {
		t.Error("scopes is accepted without resource")
	}
}
