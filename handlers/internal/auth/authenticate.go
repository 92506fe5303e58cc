package auth

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// authenticate admits a request if the hook `authenticate` of a module returns the claims of a user: an object with a
// nonempty `sub`. Other requests get 401, or 403 if the user lacks a required claim or plan.
//
// Later steps can use the placeholders `{http.auth.user.id}` (the subject) and `{http.auth.user.<claim>}`. The access
// log records the subject as `user_id`.
type authenticate struct {
	// Name of the module that exports `authenticate`. Its other hooks do not run. Required.
	Module string `json:"module,omitempty"`

	// Options that the module reads in `ctx.options`.
	Options map[string]json.RawMessage `json:"options,omitempty"`

	// Required claims, by name, as for `jwt`. A value is a string, a number, a boolean, or a list of which one must
	// match.
	Claims map[string]json.RawMessage `json:"claims,omitempty" allowlist:"true"`

	// The claim `plan` must be one of these. Default: any plan, or none.
	Plans policy.StringList `json:"plans,omitempty" allowlist:"true"`

	// Keep the claim `email` even if `email_verified` is false. Such an address may not belong to the user. Default:
	// false.
	TrustUnverifiedEmail bool `json:"trust_unverified_email,omitempty"`

	// Request headers to set from claims, such as `X-User: sub`. The client's own values are removed.
	Headers map[string]string `json:"headers,omitempty"`

	// When WebSockets, event streams and gRPC calls end, if the hook returns the claim `exp` (seconds since 1970): true
	// for that time, false for never. Other responses are not interrupted. Default: an hour after `exp`.
	CloseOnExpiry *bool `json:"close_on_expiry,omitempty"`

	env            *policy.Env
	requiredClaims claimRules
	identityMethod identity.Method
	moduleIndex    int // its index among the methods of the step that run a module
}

// AuthenticateSpec describes the policy authenticate.
func AuthenticateSpec() policy.Spec {
	return policy.Spec{
		Name: policyinfo.Authenticate, Example: "authenticate: { module: login, claims: { roles: staff } }",
		New: func(env *policy.Env) policy.Handler { return &authenticate{env: env} },
		Traits: policy.Traits{
			Phase: policy.PhaseAuthentication, Guard: policy.KnownGuard, Rehearsal: policy.Run,
			Access: policy.Access{Allow: []string{"claims", "plans"}, Neutral: []string{"headers", "close_on_expiry"}},
		},
	}
}

// Provision implements [caddy.Provisioner].
func (a *authenticate) Provision(caddy.Context) (err error) {
	if a.env == nil || a.env.Site { // Site: it is used as a directive in a Caddyfile
		return errors.New("it runs a stored module, so it belongs in use of a route, a service or a namespace")
	}
	if a.Module == "" {
		return policy.OptionError("module", "is required: the name of a module that exports authenticate")
	}

	if a.requiredClaims, err = compileClaims(a.Claims); err != nil {
		return err
	}
	if len(a.Plans) > 0 {
		a.requiredClaims = append(a.requiredClaims, claimRule{name: "plan", values: a.Plans})
	}

	a.identityMethod = identity.Method{Signer: "module:" + a.Module, Label: "module:" + a.Module}
	return checkClaimHeaders(a.Headers)
}

// AdjustTraits implements [policy.TraitsAdjuster]. The policy auth also calls it with its own traits.
func (a *authenticate) AdjustTraits(t *policy.Traits) {
	t.KeepsRequest = false // the hook can change the request
	t.IdentityHeaders = slices.AppendSeq(t.IdentityHeaders, maps.Keys(a.Headers))
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (a *authenticate) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	request.StateOf(r).MarkUncacheable() // the response depends on the user, so caches must not share it
	proceed, err := a.verify(w, r, next)
	if err != nil {
		return a.reject(w, err)
	}
	return proceed(w, r)
}

var errLacksClaim = errors.New("the user lacks")

// verify implements [method]. It runs the module's hook, and checks the claims that the hook returns. An error means
// that the user is not admitted. Otherwise the caller must call the returned function, which passes the request to
// next. If the hook has failed or has responded itself, that function only returns the hook's error, which may be nil.
func (a *authenticate) verify(
	w http.ResponseWriter, r *http.Request, next caddyhttp.Handler,
) (caddyhttp.HandlerFunc, error) {
	reqState := request.StateOf(r)
	// Namespaces share this handler, so the script is looked up in the route's chain.
	script := reqState.Chain.Source.Authenticators[int(reqState.StepIndex)][a.moduleIndex]

	headerBefore := r.Header.Clone()
	result, err := script.Authenticate(w, r, reqState.Chain.Match.HookInfo(request.ClientIP(r), &reqState.Trace))
	if err != nil || result.Responded { // the request ends here, so no other method is tried
		return func(http.ResponseWriter, *http.Request) error { return err }, nil
	}

	// The hook may set headers for the upstream besides its claims, such as the tenant that a user has selected. They
	// become part of the identity, so that a cache keeps their responses apart. That comes before the check for a
	// rejection, because the headers stay if another method of the policy auth admits the request.
	reqState.AddHeadersToIdentity(r.Header, changedHeaders(headerBefore, r.Header))
	if result.Rejection != nil {
		return nil, fmt.Errorf("module %s: %w", a.Module, result.Rejection)
	}

	claims := result.Claims
	if !a.TrustUnverifiedEmail {
		claims = withoutUnverifiedEmail(claims)
	}
	if unmetClaim := a.requiredClaims.describeUnmet(claims); unmetClaim != "" {
		return nil, fmt.Errorf("%w %s", errLacksClaim, unmetClaim)
	}

	return func(w http.ResponseWriter, r *http.Request) error {
		user := identity.OfUser(claims)
		user.Issuer = cmp.Or(user.Issuer, a.identityMethod.Label)
		user.Method = &a.identityMethod
		request.SetIdentity(r, a, user)
		setClaimHeaders(r, claims, a.Headers)

		return serveUntilExpClaim(w, r, next, claims, 0, a.CloseOnExpiry) // no leeway
	}, nil
}

// changedHeaders returns the names of the headers that have new values, except those that only serve logging.
func changedHeaders(before, after http.Header) (names []string) {
	for name, values := range after {
		if !slices.Equal(values, before[name]) && !request.IsInformativeHeader(name) {
			names = append(names, name)
		}
	}
	return names
}

// hasCredentials implements [method].
func (*authenticate) hasCredentials(_ *http.Request, failure error) bool {
	return !errors.Is(failure, hook.ErrNoCredentials)
}

// reject implements [method]. It sets no challenge.
func (*authenticate) reject(_ http.ResponseWriter, err error) error {
	if errors.Is(err, errLacksClaim) {
		return caddyhttp.Error(http.StatusForbidden, err)
	}
	return caddyhttp.Error(http.StatusUnauthorized, err)
}

var (
	_ policy.TraitsAdjuster           = (*authenticate)(nil)
	_ lint.Linter[policy.LintContext] = (*authenticate)(nil)
)
