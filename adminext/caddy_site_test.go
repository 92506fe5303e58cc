package adminext_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	_ "github.com/caddyserver/caddy/v2/modules/standard" // what Caddyfiles of users have

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/internal/auth/allowlist"
)

// validateCaddyfile provisions what a Caddyfile says, without running it.
func validateCaddyfile(t *testing.T, caddyfile string) error {
	t.Helper()
	source := "{\n\tadmin off\n\tauto_https off\n\tlog {\n\t\toutput discard\n\t}\n}\n" + caddyfile
	data, _, err := caddyconfig.GetAdapter("caddyfile").Adapt([]byte(source), nil)
	if err != nil {
		t.Fatal(err)
	}

	cfg := new(caddy.Config)
	if err := json.Unmarshal(data, cfg); err != nil {
		t.Fatal(err)
	}
	return caddy.Validate(cfg)
}

// TestTokenMistakes: errors name the variable, and not what is in it.
func TestTokenMistakes(t *testing.T) {
	t.Setenv("DGATE_TEST_EMPTY", "")
	t.Setenv("DGATE_TEST_SPACE", "hunter 2")
	tests := map[string]struct{ token, want string }{
		"not set": {"{env.DGATE_TEST_UNSET}", "token: evaluated placeholder {env.DGATE_TEST_UNSET} is empty"},
		"empty":   {"{env.DGATE_TEST_EMPTY}", "token: evaluated placeholder {env.DGATE_TEST_EMPTY} is empty"},
		"nothing": {`""`, "a token must not be empty or contain spaces"},
		"spaces":  {"{env.DGATE_TEST_SPACE}", "a token must not be empty or contain spaces"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			err := validateCaddyfile(t, ":8080 {\n dgate_admin {\n token "+tt.token+"\n }\n}")
			if err == nil || !strings.HasSuffix(err.Error(), tt.want) {
				t.Errorf("%v, want %s", err, tt.want)
			}
		})
	}
}

// localRequest returns a request from this machine.
func localRequest(t *testing.T, method, path, body string) *http.Request {
	r := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
	r.RemoteAddr, r.Host = "127.0.0.1:1", "localhost"
	return r
}

// TestSitePaths: what is not below /dgate/ is for others, and whatever matches paths in front sees
// the path that is answered. Nothing runs here, so that what gets through is answered with 503.
func TestSitePaths(t *testing.T) {
	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	t.Cleanup(cancel)
	site := new(adminext.Site)
	if err := site.Provision(ctx); err != nil {
		t.Fatal(err)
	}

	const next, api, refused = http.StatusTeapot, http.StatusServiceUnavailable, http.StatusBadRequest
	tests := map[string]int{
		"/":                          next,
		"/x":                         next,
		"/dgate":                     next, // which the matcher /dgate/* does not match
		"/dgatex/api/v1/namespace":   next,
		"//dgate/api/v1/namespace":   next,
		"/DGATE/api/v1/namespace":    next,
		"/%64gate/api/v1/namespace":  next,
		"/x/../dgate/":               next,
		"/dgate/":                    api,
		"/dgate/api/v1/namespace":    api,
		"/dgate/api/v1/namespace/..": refused,
		"/dgate/../x":                refused,
		"/dgate/%2e%2e/x":            refused,
		"/dgate/api/v1/document/default/c/..%2F..%2F..%2F..%2F..%2F..%2Fx": refused,
		"/dgate/api/v1/document/default/c/a%2F%2E%2Fb":                     refused,
		"/dgate/api/v1/document/default/c/a%2Fb..c":                        api,
		"/dgate/nothing": http.StatusNotFound,
	}

	for path, want := range tests {
		w := httptest.NewRecorder()
		err := site.ServeHTTP(
			w, localRequest(t, http.MethodGet, path, ""),
			caddyhttp.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) error {
				w.WriteHeader(next)
				return nil
			}),
		)
		if err != nil || w.Code != want {
			t.Errorf("%s: %d, want %d, %v", path, w.Code, want, err)
		}
	}
}

// TestDNSRebinding: a page whose name was made to lead here is of the same origin, and all the same of
// somebody else. Nothing runs here, so that what gets through is answered with 503.
func TestDNSRebinding(t *testing.T) {
	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	t.Cleanup(cancel)
	const through, refused = http.StatusServiceUnavailable, http.StatusUnauthorized
	tests := map[string]struct {
		method, host string
		header       string
		token        string
		want         int
	}{
		"a write of a page": {"PUT", "evil.example:8080", "Origin: http://evil.example:8080", "", refused},
		"a read of a page":  {"GET", "evil.example", "Sec-Fetch-Site: same-origin", "", refused},
		"a name like an address": {
			"PUT", "127.0.0.1.evil.example", "Origin: http://127.0.0.1.evil.example", "", refused,
		},
		"a name like localhost": {
			"PUT", "localhost.evil.example", "Origin: http://localhost.evil.example", "", refused,
		},
		"no host":                  {"PUT", "", "Origin: http://evil.example", "", refused},
		"a read over plain HTTP":   {"GET", "evil.example", "", "", refused},
		"a program":                {"PUT", "localhost", "", "", through},
		"our page below localhost": {"PUT", "admin.localhost", "Origin: http://admin.localhost", "", through},
		"our page on localhost":    {"PUT", "LocalHost:8080", "Origin: http://LocalHost:8080", "", through},
		"our page on an address":   {"PUT", "192.0.2.1:8080", "Origin: http://192.0.2.1:8080", "", through},
		"our page on an IPv6 one":  {"PUT", "[::1]", "Origin: http://[::1]", "", through},
		"our page with a token":    {"PUT", "admin.example", "Origin: http://admin.example", "t", through},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			site := new(adminext.Site)
			r := localRequest(t, tt.method, "/dgate/api/v1/namespace", `{"name":"a"}`)
			r.Host = tt.host
			if tt.token != "" {
				site.Tokens = []string{tt.token}
				r.Header.Set("Authorization", "Bearer "+tt.token)
			}
			if err := site.Provision(ctx); err != nil {
				t.Fatal(err)
			}
			if name, value, ok := strings.Cut(tt.header, ": "); ok {
				r.Header.Set(name, value)
			}

			w := httptest.NewRecorder()
			if err := site.ServeHTTP(w, r, nil); err != nil || w.Code != tt.want {
				t.Errorf("%d %s, want %d, %v", w.Code, w.Body, tt.want, err)
			}
		})
	}
}

// An allowlist admits a colleague's machine, and so also the pages in its browser.
func TestDNSRebindingBehindAllowlist(t *testing.T) {
	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	t.Cleanup(cancel)
	site := new(adminext.Site)
	if err := site.Provision(ctx); err != nil {
		t.Fatal(err)
	}

	// Nothing runs here, so that what gets through is answered with 503.
	for host, want := range map[string]int{
		"evil.example": http.StatusForbidden, "192.0.2.1": http.StatusServiceUnavailable,
	} {
		r := localRequest(t, http.MethodPut, "/dgate/api/v1/namespace", `{"name":"a"}`)
		vars := map[string]any{allowlist.Variable: allowlist.Match{}}
		r = r.WithContext(context.WithValue(r.Context(), caddyhttp.VarsCtxKey, vars))
		r.RemoteAddr = "192.0.2.7:1"
		r.Host = host
		r.Header.Set("Origin", "http://"+host)

		w := httptest.NewRecorder()
		if err := site.ServeHTTP(w, r, nil); err != nil || w.Code != want {
			t.Errorf("a page of %s got %d %s, %v; want %d", host, w.Code, w.Body, err, want)
		}
	}
}

// TestTokenForms: a token is the same in quotes, which docker run --env-file leaves around values, and
// from a file that Windows has written, on either side.
func TestTokenForms(t *testing.T) {
	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	t.Cleanup(cancel)
	for name, tt := range map[string]struct {
		token, given string
		want         int
	}{
		"as it is":                 {"abc", "abc", http.StatusOK},
		"in quotes":                {`"abc"`, "abc", http.StatusOK},
		"in quotes, sent so":       {`"abc"`, `"abc"`, http.StatusOK},
		"sent in quotes":           {"abc", "'abc'", http.StatusOK},
		"behind a mark of Windows": {"\ufeffabc", "abc", http.StatusOK},
		"another one":              {`"abc"`, `"ab"`, http.StatusUnauthorized},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("DGATE_TEST_TOKEN", tt.token)
			site := &adminext.Site{Tokens: []string{"{env.DGATE_TEST_TOKEN}"}}
			if err := site.Provision(ctx); err != nil {
				t.Fatal(err)
			}

			site.Use(admintest.New(t).Handler())
			r := httptest.NewRequestWithContext(t.Context(), "GET", "/dgate/api/v1/namespace", nil)
			r.Header.Set("Authorization", "Bearer "+tt.given)
			w := httptest.NewRecorder()
			if err := site.ServeHTTP(w, r, nil); err != nil || w.Code != tt.want {
				t.Errorf("%d %s, want %d, %v", w.Code, w.Body, tt.want, err)
			}
		})
	}
}

func TestSiteRefusesTokenFileThatIsNotText(t *testing.T) {
	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	t.Cleanup(cancel)
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("a\x00b\x00c\x00"), 0o600); err != nil {
		t.Fatal(err)
	}

	site := &adminext.Site{Tokens: []string{"{file." + file + "}"}}
	want := file + "}: line 1: this has a zero byte, like UTF-32 or UTF-16 without a byte order mark"
	if err := site.Provision(ctx); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Provision = %v, want an error with %q", err, want)
	}
}
