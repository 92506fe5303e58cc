// Package directives implements the policy caddy, which runs Caddyfile directives as a step.
package directives

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Handler runs Caddyfile directives, one per line. Their placeholders can read only the request. The global option
// `directives` enables more than the default set. Sites use the directives directly.
type Handler struct {
	text    string
	allowed Allowlist
	handler *caddyhttp.Subroute
	groups  []string
	cancel  context.CancelFunc

	readsUser bool

	isolated bool  // see [policy.Env.Isolated]
	refusal  error // set instead of handler if the directives must not run
}

// Spec describes the policy caddy.
func Spec() policy.Spec {
	return policy.Spec{
		Name: "caddy", Example: "caddy: encode zstd gzip",
		New: func(env *policy.Env) policy.Handler { return &Handler{allowed: env.Directives, isolated: env.Isolated} },
	}
}

// UnmarshalJSON implements [json.Unmarshaler].
func (l *Handler) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &l.text) }

// Provision implements [caddy.Provisioner].
func (l *Handler) Provision(ctx caddy.Context) error {
	used, err := l.allowed.check(l.text)
	if err != nil {
		return err
	}
	config, err := adapt(l.text)
	if err != nil {
		return err
	}

	// Even provisioning may reach the network, as the health checks of reverse_proxy do.
	isEnabled := func(name string) bool { return !slices.Contains(defaultAllowed, name) }
	if i := slices.IndexFunc(used, isEnabled); i >= 0 && l.isolated {
		l.refusal = caddyhttp.Error(http.StatusNotImplemented, fmt.Errorf(
			"%s does not run in tests, which reach no network or files: test this route on a server", used[i],
		))
		return nil
	}

	config, l.groups = renameGroups(config)
	if err := json.Unmarshal(config, &l.handler); err != nil {
		return err
	}
	ctx.Context = context.WithoutCancel(ctx.Context) // requests may outlive their configuration
	ctx, cancel := caddy.NewContext(ctx)
	if err := caddycompat.ProvisionAny(ctx, l.handler); err != nil {
		cancel()
		return err
	}
	l.cancel, l.readsUser = cancel, user.MatchString(l.text)
	redact.Handler(l.handler)
	return nil
}

// Cleanup implements [caddy.CleanerUpper].
func (l *Handler) Cleanup() error {
	if l.cancel != nil {
		l.cancel()
	}
	return nil
}

// AdjustTraits implements [policy.TraitsAdjuster].
func (l *Handler) AdjustTraits(t *policy.Traits) {
	t.IdentityHeaders = identityHeaders(l.text)
	if resource.PathParams(l.text) != nil {
		t.Level = max(t.Level, state.LevelRoutes)
	}
	if resource.RepeatCount.MatchString(l.text) {
		t.Level = max(t.Level, state.LevelRepeatCounts)
	}
	used, _ := Allowlist{"*"}.check(l.text) // Provision reports the error
	t.RewritesPath = slices.ContainsFunc(used, func(name string) bool {
		return name == "rewrite" || name == "uri" || name == "handle_path"
	})
	if _, err := Allowlist(nil).check(l.text); err != nil {
		return // a directive that the server has allowed can do anything
	}
	t.Rehearsal = policy.Run
	t.KeepsRequest = !slices.ContainsFunc(used, func(name string) bool { return slices.Contains(rewriters, name) })
	t.CacheSafe = !slices.Contains(used, "basic_auth") && !variesByRequest(l.text)
	t.Rejects = slices.Contains(used, "request_body")
	if !slices.ContainsFunc(used, func(name string) bool { return slices.Contains(responders, name) }) {
		t.Guard = policy.NoGuard
	}
}

// MayServe reports whether the directives can respond with content, which later guards would not protect.
func (l *Handler) MayServe() bool {
	used, err := Allowlist(nil).check(l.text)
	return err != nil || slices.Contains(used, "respond")
}

// Serves reports whether one of the directives is meant to send a successful response.
func (l *Handler) Serves() bool {
	tokens, _ := caddyfile.Tokenize([]byte(l.text), "use") // Provision reports the error
	for d := caddyfile.NewDispenser(tokens); d.Next(); {
		name := d.Val()
		args := d.RemainingArgs()
		if name == "file_server" || (name == "respond" && !slices.ContainsFunc(args, unsuccessful.MatchString)) {
			return true
		}
	}
	return false
}

// renameGroups gives the route groups in config unique names, which it also returns. Caddy runs one route of each group
// in a request, and every step and the site would have a group0.
func renameGroups(config []byte) (renamed []byte, names []string) {
	prefix := rand.Text()
	for _, found := range groups.FindAllSubmatch(config, -1) {
		names = append(names, prefix+string(found[2]))
	}
	return groups.ReplaceAll(config, []byte("${1}"+prefix+"${2}${3}")), slices.Compact(names)
}

// adapt converts directives to the JSON of a subroute.
func adapt(text string) ([]byte, error) {
	config, warnings, err := caddyconfig.GetAdapter("caddyfile").Adapt(
		[]byte("http:// {\nroute {\n"+text+"\n}\n}"), nil,
	)
	if err != nil {
		line := 0
		if place := places.FindString(err.Error()); place != "" {
			line, _ = strconv.Atoi(strings.TrimPrefix(place, "Caddyfile:"))
		}
		problem := around.ReplaceAllString(err.Error(), "")
		if found := redirWithoutTarget.FindStringSubmatch(text); found != nil &&
			strings.Contains(err.Error(), "'redir'") {
			problem += fmt.Sprintf("; %s is read as a matcher: write redir * %[1]s", found[1])
		}
		return nil, atLine(text, line-2, errors.New(problem))
	}
	for _, warning := range warnings {
		if warning.Directive != "" {
			return nil, errors.New(warning.Message)
		}
	}
	if err := options.CheckPlaceholders(withoutRepeatCounts(string(config))); err != nil {
		return nil, err
	}
	var adapted struct {
		Apps map[string]struct {
			Servers map[string]struct {
				Routes []struct {
					Handle []json.RawMessage `json:"handle"`
				} `json:"routes"`
			} `json:"servers"`
		} `json:"apps"`
	}
	if err := json.Unmarshal(config, &adapted); err != nil {
		return nil, err
	}
	for name := range adapted.Apps {
		if name != "http" {
			return nil, fmt.Errorf(
				"this would configure the app %s, which only the configuration of the server can", name,
			)
		}
	}
	for _, server := range adapted.Apps["http"].Servers {
		if len(server.Routes) == 1 && len(server.Routes[0].Handle) == 1 {
			return server.Routes[0].Handle[0], nil
		}
	}
	return nil, errors.New("there are no directives")
}

// withoutRepeatCounts removes counts such as {2} from the regular expressions in adapted JSON. Anywhere else, Caddy
// takes them for placeholders.
func withoutRepeatCounts(config string) string {
	return expressions.ReplaceAllStringFunc(config, func(member string) string {
		return resource.RepeatCount.ReplaceAllString(member, "")
	})
}

var (
	// expressions matches the JSON members in which Caddy's handlers and matchers have regular expressions.
	expressions = regexp.MustCompile(`"(find|search_regexp|input_regexp|pattern|expression|expr)":"(\\.|[^"\\])*"`)
	// groups matches the name that the adapter gives to mutually exclusive routes, such as rewrites.
	groups = regexp.MustCompile(`(\{"group":")(group\d+)(","handle":\[)`)
	// unsuccessful matches a status other than 2xx.
	unsuccessful = regexp.MustCompile(`^[13-5]\d\d$`)
	// places matches locations in the adapter's errors: the innermost block comes first.
	places = regexp.MustCompile(`Caddyfile:\d+`)
	// redirWithoutTarget matches a redir whose only argument Caddy takes for a matcher.
	redirWithoutTarget = regexp.MustCompile(`(?m)^\s*redir\s+(/\S*)[ \t]*$`)
	// around matches the context that the adapter adds to an error.
	around = regexp.MustCompile(`,? at Caddyfile:\d+|Caddyfile:\d+: |parsing caddyfile tokens for '\w+': `)
)

// atLine adds a line to an error, if the text has several.
func atLine(text string, line int, err error) error {
	if line < 1 || !strings.Contains(strings.TrimSpace(text), "\n") {
		return err
	}
	return fmt.Errorf("line %d: %w", line, err)
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (l *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if l.refusal != nil {
		return l.refusal
	}

	request.ResetRouteGroups(r, l.groups) // equal steps share a handler, which may have run for this request before
	// Caddy keeps an unknown placeholder as text, which an upstream would take for a user's name
	if l.readsUser {
		r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer).Map(func(key string) (any, bool) {
			return "", strings.HasPrefix(key, "http.auth.user.")
		})
	}
	body := r.Body
	return l.handler.ServeHTTP(w, r, caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		request.RestoreEscapes(r)
		if httpmsg.Connects(r) {
			r.Body = body // a limit for bodies is none for what is said on a WebSocket
		}
		return next.ServeHTTP(w, r)
	}))
}

// Lint implements [policy.Linter].
func (l *Handler) Lint(where policy.LintContext) []string { return l.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (l *Handler) Findings(where policy.LintContext) lint.Findings {
	return lint.Directives(l.text, options.UnsetPlaceholders(policyinfo.ReadsOf(l.text)), where.Routed != nil)
}
