package handlers

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/handlers/policy/policytest"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// loginPlugin authenticates every request with its claims.
type loginPlugin struct {
	Claims map[string]string `json:"claims" required:"true"`
}

func (l *loginPlugin) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	policy.Authenticate(r, l, l.Claims)
	return next.ServeHTTP(w, r)
}

// oncePlugin has no options, and admits one request for each user.
type oncePlugin struct{ env *policy.Env }

func (o *oncePlugin) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if !o.env.Allow(r, policy.User(r), 1, 24*time.Hour) {
		return caddyhttp.Error(http.StatusTooManyRequests, errors.New(policy.User(r)+" at "+policy.ClientIP(r)))
	}
	return next.ServeHTTP(w, r)
}

func newOncePlugin(env *policy.Env) policy.Handler { return &oncePlugin{env} }

func init() {
	policy.Register(policy.Spec{
		Name: "login", Example: "login: { claims: { sub: ada } }",
		New: func(*policy.Env) policy.Handler { return new(loginPlugin) },
	})
	policy.Register(policy.Spec{Name: "once", Example: "once: {}", New: newOncePlugin})
}

func loadPlugin(t *testing.T, name, options string) policy.Handler {
	t.Helper()
	handler, err := policytest.Load(t, name, options, nil)
	if err != nil {
		t.Fatal(err)
	}
	return handler
}

func servePlugins(handlers ...policy.Handler) policytest.Result {
	return policytest.Serve(httptest.NewRequest(http.MethodGet, "/", nil), handlers...)
}

func TestIdentityFromPlugin(t *testing.T) {
	ada := loadPlugin(t, "login", `{"claims": {"sub": "ada", "plan": "gold"}}`)
	bob := loadPlugin(t, "login", `{"claims": {"sub": "bob"}}`)
	const user = "{http.auth.user.id}/{http.auth.user.plan}"
	if got := servePlugins(ada).Placeholders.ReplaceKnown(user, ""); got != "ada/gold" {
		t.Errorf("one step: %s", got)
	}
	if got := servePlugins(ada, bob).Placeholders.ReplaceKnown(user, ""); got != "bob/" {
		t.Errorf("the later step does not replace the claims: %s", got)
	}

	limit := loadPlugin(t, "once", `{}`)
	var got []string
	for _, user := range []policy.Handler{ada, bob, ada} {
		result := servePlugins(user, limit)
		got = append(got, fmt.Sprint(result.Code, result.Reason))
	}

	if want := []string{"200", "200", "429ada at 192.0.2.1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRequiredOption(t *testing.T) {
	for _, options := range []string{`null`, `{}`, `{"claims": null}`} {
		if _, err := policytest.Load(t, "login", options, nil); fmt.Sprint(err) != "login.claims is required" {
			t.Errorf("Load with the options %s = %v, want the error that login.claims is required", options, err)
		}
	}
	loadPlugin(t, "login", `{"Claims": {}}`)
}

// The console would send a string to a policy without options if it were described like caddy.
func TestOnlyCaddyTakesString(t *testing.T) {
	all, err := policyinfo.List()
	if err != nil {
		t.Fatalf("listing the policies: %v", err)
	}

	all = slices.DeleteFunc(all, func(p policyinfo.Policy) bool { return !p.TakesString })
	if len(all) != 1 || all[0].Name != "caddy" {
		t.Errorf("policies that take a string = %v, want only caddy", all)
	}
}

func TestInvalidSpecs(t *testing.T) {
	for want, spec := range map[string]policy.Spec{
		"is taken":            {Name: "once", New: newOncePlugin},
		"needs New":           {Name: "a"},
		"pointer to a struct": {Name: "a", New: func(*policy.Env) policy.Handler { return nil }},
		`counter "a-b" needs`: {
			Name: "a", New: newOncePlugin, Counters: []policy.Counter{{Name: "a-b", Label: "result"}},
		},
		`counter "routed" needs`: {
			Name: "a", New: newOncePlugin, Counters: []policy.Counter{{Name: "routed", Label: "route"}},
		},
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("panic %q, want %q", got, want)
				}
			}()
			policy.Register(spec)
		}()
	}
}
