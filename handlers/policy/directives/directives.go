// Package directives implements the policy caddy, which runs Caddyfile directives as a step.
//
// directives.go converts and runs them, and allowlist.go decides which directives a resource may use. identity.go finds
// the request headers that they set or remove, varies.go whether their responses may be cached, and constant.go
// whether anyone may get them. effects.go finds their statuses, and what they change for a later guard. findings.go
// warns about arguments that cannot work.
//
// This package is not a public API: only DGate itself should import it, and any release may change it.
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
	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Handler runs Caddyfile directives, one per line. Their placeholders can read only the request. The global option
// `directives` enables more than the default set. Sites use the directives directly.
type Handler struct {
	text    string
	allowed Allowlist
	handler *caddyhttp.Subroute
	groups  []string // the names of the directives' route groups
	cancel  context.CancelFunc

	encodings []string // the content codings of its encode directives
	readsUser bool     // whether the text has a placeholder of the authenticated user

	isolated bool  // whether it runs in a test, without network or files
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
func (h *Handler) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &h.text) }

// Provision implements [caddy.Provisioner]. It checks that the directives are allowed, converts them to a subroute, and
// provisions that. In a test, directives beyond the default ones are not provisioned, and their requests get 501.
func (h *Handler) Provision(ctx caddy.Context) error {
	usedDirectives, err := h.allowed.checkText(h.text)
	if err != nil {
		return err
	}
	config, err := adaptToJSON(h.text)
	if err != nil {
		return err
	}

	// Even provisioning may reach the network, as the health checks of reverse_proxy do.
	isNonDefault := func(name string) bool { return !slices.Contains(defaultAllowed, name) }
	if i := slices.IndexFunc(usedDirectives, isNonDefault); i >= 0 && h.isolated {
		h.refusal = caddyhttp.Error(http.StatusNotImplemented, fmt.Errorf(
			"%s does not run in tests, which reach no network or files: test this route on a server", usedDirectives[i],
		))
		return nil
	}

	config, h.groups = renameGroups(config)
	if err := json.Unmarshal(config, &h.handler); err != nil {
		return err
	}

	return h.provisionSubroute(ctx)
}

// provisionSubroute provisions h.handler in a context that lasts until Cleanup.
func (h *Handler) provisionSubroute(ctx caddy.Context) error {
	ctx.Context = context.WithoutCancel(ctx.Context) // requests may outlive their configuration
	ctx, cancel := caddy.NewContext(ctx)
	if err := caddycompat.ProvisionAny(ctx, h.handler); err != nil {
		cancel()
		return err
	}

	h.cancel = cancel
	h.encodings = site.Encodings(h.handler.Routes)
	h.readsUser = userPlaceholder.MatchString(h.text)
	redact.WrapHandlerLoggers(h.handler)
	return nil
}

// Cleanup implements [caddy.CleanerUpper].
func (h *Handler) Cleanup() error {
	if h.cancel != nil {
		h.cancel()
	}
	return nil
}

// AdjustTraits implements [policy.TraitsAdjuster]. It derives the traits from the directives that the text uses.
func (h *Handler) AdjustTraits(t *policy.Traits) {
	t.IdentityHeaders = identityHeaders(h.text)

	usedDirectives, _ := Allowlist{"*"}.checkText(h.text) // Provision reports the error
	usesAny := func(names ...string) bool {
		return slices.ContainsFunc(usedDirectives, func(used string) bool { return slices.Contains(names, used) })
	}
	t.RewritesPath = usesAny("rewrite", "uri", "handle_path")

	// The empty allowlist accepts only the default directives, whose effects are known.
	if _, err := Allowlist(nil).checkText(h.text); err != nil {
		return // a directive beyond the default ones can do anything
	}

	t.Rehearsal = policy.Run // the default directives are safe to run when requests are replayed
	t.KeepsRequest = !usesAny(rewritingDirectives...)
	t.CacheSafe = !usesAny("basic_auth") && !variesByRequest(h.text)
	t.Rejects = usesAny("request_body")
	if !usesAny(respondingDirectives...) {
		t.Guard = policy.NoGuard
	}
}

// MayServe reports whether the directives can respond with content, which later guards would not protect.
func (h *Handler) MayServe() bool {
	used, err := Allowlist(nil).checkText(h.text) // fails if there is a directive beyond the default ones
	return err != nil || slices.Contains(used, "respond")
}

// Serves reports whether one of the directives is meant to send a successful response.
func (h *Handler) Serves() bool {
	tokens, _ := caddyfile.Tokenize([]byte(h.text), "use") // Provision reports the error
	for d := caddyfile.NewDispenser(tokens); d.Next(); {
		name := d.Val()
		args := d.RemainingArgs()
		if name == "file_server" || (name == "respond" && !slices.ContainsFunc(args, non2xxPattern.MatchString)) {
			return true
		}
	}
	return false
}

// renameGroups gives the route groups in config unique names, which it also returns. Caddy runs only one route of each
// group in a request, and the adapter uses the same names, such as group0, for every step and for the site.
func renameGroups(config []byte) (renamed []byte, names []string) {
	prefix := rand.Text()
	for _, found := range groupNamePattern.FindAllSubmatch(config, -1) {
		names = append(names, prefix+string(found[2])) // found[2] is the group's old name
	}
	return groupNamePattern.ReplaceAll(config, []byte("${1}"+prefix+"${2}${3}")), slices.Compact(names)
}

// adaptToJSON converts directives to the JSON of a subroute. It wraps them in a site for Caddy's adapter, and rejects
// any that configure more than that site's route. Line numbers in errors refer to text, not to the wrapped form.
func adaptToJSON(text string) ([]byte, error) {
	wrapped := "http:// {\nroute {\n" + text + "\n}\n}"
	config, warnings, err := caddyconfig.GetAdapter("caddyfile").Adapt([]byte(wrapped), nil)
	if err != nil {
		return nil, explainAdapterError(text, err)
	}

	// A warning about a directive counts as an error. Other warnings are ignored.
	for _, warning := range warnings {
		if warning.Directive != "" {
			return nil, errors.New(warning.Message)
		}
	}
	if err := options.CheckPlaceholders(withoutRepeatCounts(string(config))); err != nil {
		return nil, err
	}
	return extractSubroute(config)
}

// extractSubroute returns the subroute in the adapted configuration of adaptToJSON's site. It fails if the
// configuration has an app other than http.
func extractSubroute(config []byte) ([]byte, error) {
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

	// The wrapper's site has one route, whose one handler is the subroute.
	for _, server := range adapted.Apps["http"].Servers {
		if len(server.Routes) == 1 && len(server.Routes[0].Handle) == 1 {
			return server.Routes[0].Handle[0], nil
		}
	}
	return nil, errors.New("there are no directives")
}

// explainAdapterError rewrites the error of Caddy's adapter for the directives in text, so that it does not refer to
// the site that adaptToJSON has wrapped them in.
func explainAdapterError(text string, err error) error {
	line := 0
	if place := errorLocationPattern.FindString(err.Error()); place != "" {
		line, _ = strconv.Atoi(strings.TrimPrefix(place, "Caddyfile:"))
	}

	problem := errorContextPattern.ReplaceAllString(err.Error(), "")
	redir := redirWithoutTarget.FindStringSubmatch(text)
	if redir != nil && strings.Contains(err.Error(), "'redir'") {
		problem += fmt.Sprintf("; %s is read as a matcher: write redir * %[1]s", redir[1])
	}

	const wrapperLines = 2 // the lines that adaptToJSON puts before the text
	return withLineNumber(text, line-wrapperLines, errors.New(problem))
}

// withoutRepeatCounts removes counts such as {2} from the regular expressions in adapted JSON. Anywhere else, Caddy
// takes them for placeholders.
func withoutRepeatCounts(config string) string {
	return regexpMemberPattern.ReplaceAllStringFunc(config, func(member string) string {
		return resource.RepeatCount.ReplaceAllString(member, "")
	})
}

var (
	// regexpMemberPattern matches the JSON members in which Caddy's handlers and matchers have regular expressions.
	regexpMemberPattern = regexp.MustCompile(
		`"(find|search_regexp|input_regexp|pattern|expression|expr)":"(\\.|[^"\\])*"`,
	)

	// groupNamePattern matches the name that the adapter gives to mutually exclusive routes, such as rewrites.
	groupNamePattern = regexp.MustCompile(`(\{"group":")(group\d+)(","handle":\[)`)

	// non2xxPattern matches a status other than 2xx.
	non2xxPattern = regexp.MustCompile(`^[13-5]\d\d$`)

	// errorLocationPattern matches locations in the adapter's errors: the innermost block comes first.
	errorLocationPattern = regexp.MustCompile(`Caddyfile:\d+`)

	// redirWithoutTarget matches a redir whose only argument Caddy takes for a matcher.
	redirWithoutTarget = regexp.MustCompile(`(?m)^\s*redir\s+(/\S*)[ \t]*$`)

	// errorContextPattern matches the context that the adapter adds to an error.
	errorContextPattern = regexp.MustCompile(`,? at Caddyfile:\d+|Caddyfile:\d+: |parsing caddyfile tokens for '\w+': `)
)

// withLineNumber adds a line number to an error, if the text has several lines.
func withLineNumber(text string, line int, err error) error {
	if line < 1 || !strings.Contains(strings.TrimSpace(text), "\n") {
		return err
	}
	return fmt.Errorf("line %d: %w", line, err)
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if h.refusal != nil {
		return h.refusal
	}

	request.ResetRouteGroups(r, h.groups) // equal steps share a handler, which may have run for this request before
	request.RestoreIfMatch(r.Header, h.encodings)

	// Caddy leaves an unknown placeholder in the text, and an upstream would take "{http.auth.user.id}" for a user's
	// name. So make the user's placeholders empty if nothing has set them.
	if h.readsUser {
		r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer).Map(func(key string) (any, bool) {
			return "", strings.HasPrefix(key, "http.auth.user.")
		})
	}

	originalBody := r.Body
	return h.handler.ServeHTTP(w, r, caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		request.RestorePathEscapes(r)
		if httpmsg.IsWebSocketConnect(r) {
			r.Body = originalBody // a limit on request bodies must not apply to a WebSocket's messages
		}
		return next.ServeHTTP(w, r)
	}))
}

// Lint implements [policy.Linter].
func (h *Handler) Lint(where policy.LintContext) []string { return h.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (h *Handler) Findings(where policy.LintContext) lint.Findings {
	onRoute := where.Routed != nil
	findings := lint.DirectiveFindings(h.text, options.UnsetPlaceholders(policyinfo.ReadsOf(h.text)), onRoute)
	return append(findings, argumentFindings(h.text)...)
}

var (
	_ policy.TraitsAdjuster           = (*Handler)(nil)
	_ policy.Linter                   = (*Handler)(nil)
	_ lint.Linter[policy.LintContext] = (*Handler)(nil)
	_ policyinfo.ContentServer        = (*Handler)(nil)
	_ policyinfo.Responder            = (*Handler)(nil)
	_ policyinfo.HeaderRemover        = (*Handler)(nil)
	_ policyinfo.HeaderSetter         = (*Handler)(nil)
)
