package auth

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/sitedefect"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

func init() { caddy.RegisterModule(new(Auth)) }

// Auth admits a request if one of several authentication methods accepts it: an API key or a token, or tokens of
// several issuers. The first method that accepts it sets the identity. Other requests get 401, or 403 if their
// credentials are valid but lack a required claim, plan or tag.
type Auth struct {
	// The methods, in the order in which they are tried: a list of key-auth, jwt and authenticate steps, such as
	// `[{"key-auth": {}}, {"jwt": {"issuer": "https://id.example.com/", "audience": "shop"}}]`. Required.
	Any json.RawMessage `json:"any,omitempty"`

	// Admit requests without credentials as anonymous. Invalid credentials are still rejected. Default: false.
	Optional bool `json:"optional,omitempty"`

	env            *policy.Env
	closed         error // see [sitedefect.Check]
	methods        []configuredMethod
	traits         policy.Traits
	oauthResources []*protectedResource // the APIs whose OAuth metadata (RFC 9728) is served
}

// method is a policy that can check a request without setting its identity.
type method interface {
	policy.Handler
	policy.TraitsAdjuster
	caddy.Provisioner

	// hasCredentials reports whether a request has credentials where the method looks for them. failure is the error
	// that verify returned.
	hasCredentials(r *http.Request, failure error) bool

	// verify checks the credentials of a request. It returns a handler that sets the identity and calls next, or an
	// error to pass to reject.
	verify(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) (caddyhttp.HandlerFunc, error)

	// reject sets the challenge and returns the error with its status.
	reject(w http.ResponseWriter, err error) error
}

// configuredMethod is one entry of the option any.
type configuredMethod struct {
	method
	field    string        // the entry's path in messages, such as any[0].jwt
	warnings lint.Findings // found while decoding its options
}

// methodSpecs holds the policies that the option any accepts, by name.
var methodSpecs = map[string]func() policy.Spec{
	"jwt": JWTSpec, "key-auth": KeyAuthSpec, policyinfo.Authenticate: AuthenticateSpec,
}

// Spec describes the policy auth.
func Spec() policy.Spec {
	return policy.Spec{
		Name:    "auth",
		Example: "auth: { any: [{ key-auth: {} }, { jwt: { issuer: https://id.example.com/, audience: shop } }] }",
		New:     func(env *policy.Env) policy.Handler { return &Auth{env: env} },
		Traits: policy.Traits{
			Phase:        policy.PhaseAuthentication,
			Guard:        policy.KnownGuard,
			Rehearsal:    policy.Run,
			KeepsRequest: true,
			Access:       policy.Access{Allow: []string{"any"}, Neutral: []string{"optional"}},
		},
	}
}

// CaddyModule implements [caddy.Module].
func (*Auth) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_auth", New: func() caddy.Module { return new(Auth) }}
}

// decodeMethods decodes the option "any". The methods that it returns are not yet provisioned.
func (a *Auth) decodeMethods() (methods []configuredMethod, _ error) {
	var steps []map[string]json.RawMessage
	if json.Unmarshal(a.Any, &steps) != nil || len(steps) == 0 || len(steps) > resource.MaxSteps {
		return nil, resource.Invalid(
			"any", "", `must be a list of 1 to %d methods, such as [{"key-auth": {}}]`, resource.MaxSteps,
		)
	}

	for i, step := range steps {
		m, err := a.decodeMethod(fmt.Sprintf("any[%d]", i), step)
		if err != nil {
			return nil, err
		}
		methods = append(methods, m)
	}
	return methods, nil
}

// decodeMethod decodes one entry of the option "any". field is its path in messages, such as any[0].
func (a *Auth) decodeMethod(field string, step map[string]json.RawMessage) (configuredMethod, error) {
	names := slices.Sorted(maps.Keys(step))
	if len(names) != 1 || methodSpecs[names[0]] == nil {
		return configuredMethod{}, resource.Invalid(
			field, "", "must have one of key-auth, jwt and authenticate, and nothing else; it has %q", names,
		)
	}

	name := names[0]
	handler := methodSpecs[name]().New(a.env)
	m := configuredMethod{method: handler.(method), field: field + "." + name}
	notes, err := options.Decode(m.field, step[name], m.method)
	if err != nil {
		return configuredMethod{}, err
	}
	m.warnings = notes.Warnings
	return m, nil
}

// Provision implements [caddy.Provisioner]. It sets up each method, and collects their traits and the OAuth metadata
// that the policy must serve.
func (a *Auth) Provision(ctx caddy.Context) (err error) {
	if a.closed, err = sitedefect.Check(ctx, a.env, a); err != nil {
		return err
	}

	if a.methods, err = a.decodeMethods(); err != nil {
		return err
	}

	moduleCount := 0
	for _, m := range a.methods {
		m.AdjustTraits(&a.traits)
		if moduleMethod, ok := m.method.(*authenticate); ok { // a method that runs a module to check credentials
			moduleMethod.moduleIndex = moduleCount
			moduleCount++
		}

		if err := m.Provision(ctx); err != nil {
			return resource.Invalid(m.field, "", "is invalid: %s", err)
		}
		if j, ok := m.method.(*JWT); ok && j.oauthResource != nil {
			a.oauthResources = addProtectedResource(a.oauthResources, j.oauthResource)
		}
	}

	if len(a.methods) > 1 {
		a.separateJWTUsers()
		a.leaveTokensToOtherMethods(moduleCount > 0)
	}
	return nil
}

// separateJWTUsers makes sure that the users of different jwt methods have different identities.
func (a *Auth) separateJWTUsers() {
	hasInlineKey := false
	for _, m := range a.methods {
		j, ok := m.method.(*JWT)
		if !ok {
			continue
		}
		j.identityMethod.Label = cmp.Or(j.Issuer, m.field)
		if j.identityMethod.Signer != inlineSigner {
			continue
		}

		// Signer keeps apart the users of different keys. Keys that are written in the options all have inlineSigner,
		// so each method after the first such one gets its position, such as any[1].jwt, as its signer.
		if hasInlineKey {
			j.identityMethod.Signer = m.field
		}
		hasInlineKey = true
	}
}

// leaveTokensToOtherMethods keeps an API key from overriding a token that another method would verify. hasModule says
// whether one of the methods is authenticate.
func (a *Auth) leaveTokensToOtherMethods(hasModule bool) {
	hasJWT := slices.ContainsFunc(a.methods, func(m configuredMethod) bool {
		_, ok := m.method.(*JWT)
		return ok
	})
	isForOtherMethod := func(token string) bool {
		// A module may accept any token. A JWT has at least two dots.
		return hasModule || (hasJWT && strings.Count(token, ".") >= 2)
	}

	for _, m := range a.methods {
		if keyAuth, ok := m.method.(*KeyAuth); ok {
			keyAuth.isForOtherMethod = isForOtherMethod
		}
	}
}

// Cleanup implements [caddy.CleanerUpper].
func (a *Auth) Cleanup() (err error) {
	for _, m := range a.methods {
		if cleaner, ok := m.method.(caddy.CleanerUpper); ok {
			err = errors.Join(err, cleaner.Cleanup())
		}
	}
	return err
}

// AdjustTraits implements [policy.TraitsAdjuster].
func (a *Auth) AdjustTraits(t *policy.Traits) {
	methods, _ := a.decodeMethods() // Provision reports the error
	for _, m := range methods {
		m.AdjustTraits(t)
	}
	if a.Optional {
		t.Guard = policy.NoGuard
	}
}

// Lint implements [policy.Linter].
func (a *Auth) Lint(where policy.LintContext) []string { return a.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (a *Auth) Findings(where policy.LintContext) lint.Findings {
	var found lint.Findings
	methods, _ := a.decodeMethods() // Provision reports the error
	for _, m := range methods {
		methodFindings := append(m.warnings, policy.Findings(m.method, where)...)
		found = append(found, methodFindings.UnderField(m.field, m.field+" ")...)
	}
	return found
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler]. It tries the methods in order. If the policy is optional, a
// request in which no method finds credentials continues as anonymous.
func (a *Auth) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	redact.Span(r) // a directive may have no dgate handler before it
	if a.closed != nil {
		return a.closed
	}

	request.StateOf(r).MarkUncacheable() // the response depends on the user, so caches must not share it
	for _, p := range a.oauthResources {
		if p.isMetadataRequest(r) {
			return p.serveMetadata(w, r)
		}
	}

	var failures []error
	anonymous := a.Optional
	for _, m := range a.methods {
		admit, err := m.verify(w, r, next)
		if err == nil {
			a.dropIdentityHeaders(r)
			a.removeQueryTokens(r)
			return admit(w, r)
		}
		failures = append(failures, err)
		anonymous = anonymous && !m.hasCredentials(r, err)
	}

	if anonymous {
		a.dropIdentityHeaders(r)
		return next.ServeHTTP(w, r)
	}
	return a.reject(w, r, failures)
}

// dropIdentityHeaders removes the identity headers of all methods, in case the client has sent them. That is needed
// only for a directive in a Caddyfile site: on a route, the chain has already removed them.
func (a *Auth) dropIdentityHeaders(r *http.Request) {
	if a.env == nil || a.env.Site {
		for _, name := range a.traits.IdentityHeaders {
			r.Header.Del(name)
		}
	}
}

// removeQueryTokens removes the query parameters of all jwt methods, so that the upstream does not get a token when
// another method admits the request.
func (a *Auth) removeQueryTokens(r *http.Request) {
	for _, m := range a.methods {
		if j, ok := m.method.(*JWT); ok {
			j.removeQueryToken(r)
		}
	}
}

// reject returns the most specific failure: valid credentials without permission, then credentials that cannot be
// checked, then invalid ones. A 401 has the challenges of all methods, and the log gets the reasons of all methods.
// failures has one error for each method.
func (a *Auth) reject(w http.ResponseWriter, r *http.Request, failures []error) error {
	var reasons []string
	challengesByStatus := map[int][]string{}
	errByStatus := map[int]error{}
	for i, m := range a.methods {
		logKeyOwner(r, failures[i])
		// Only the challenges for the final status are sent, so each method sets its own on a writer that keeps only
		// headers.
		headerRecorder := request.DiscardWriter()
		err := m.reject(headerRecorder, failures[i])
		status := request.StatusOf(err)
		errByStatus[status] = err
		challenges := headerRecorder.Header().Values("WWW-Authenticate")
		challengesByStatus[status] = append(challengesByStatus[status], challenges...)
		reasons = append(reasons, m.field+": "+failures[i].Error())
	}
	request.StateOf(r).Reason = strings.Join(reasons, "; ")

	err := mostSpecificRejection(errByStatus)
	addChallenges(w.Header(), challengesByStatus[request.StatusOf(err)])
	return err
}

// mostSpecificRejection returns the error with status 403, or else that with 503, or else a general 401.
func mostSpecificRejection(errByStatus map[int]error) error {
	if err := errByStatus[http.StatusForbidden]; err != nil {
		return err
	}
	if err := errByStatus[http.StatusServiceUnavailable]; err != nil {
		return err
	}
	return caddyhttp.Error(http.StatusUnauthorized, errors.New("the request has no valid credentials"))
}

// addChallenges adds each distinct challenge to WWW-Authenticate. They are in descending order, so that one with
// parameters comes before its bare scheme, because some clients read only the first. It reorders challenges.
func addChallenges(header http.Header, challenges []string) {
	slices.Sort(challenges)
	for _, challenge := range slices.Backward(slices.Compact(challenges)) {
		header.Add("WWW-Authenticate", challenge)
	}
}

// hasCredentials implements [method].
func (j *JWT) hasCredentials(r *http.Request, _ error) bool {
	token, hasSeveralTokens := j.token(r)
	// The cookie and the query count even if the token is read from the header, because an anonymous request would
	// forward them.
	hasCookie := j.Cookie != "" && strings.Join(request.CookieValues(r, j.Cookie), "") != ""
	return token != "" || hasSeveralTokens || hasCookie || j.tokensInQuery(r).last != ""
}

// verify implements [method].
func (j *JWT) verify(_ http.ResponseWriter, r *http.Request, next caddyhttp.Handler) (caddyhttp.HandlerFunc, error) {
	claims, err := j.verifyToken(r)
	return func(w http.ResponseWriter, r *http.Request) error { return j.admit(w, r, next, claims) }, err
}

// hasCredentials implements [method].
func (k *KeyAuth) hasCredentials(r *http.Request, _ error) bool {
	key, _, _ := k.findKey(r)
	return key != ""
}

// verify implements [method].
func (k *KeyAuth) verify(
	_ http.ResponseWriter,
	r *http.Request,
	next caddyhttp.Handler,
) (caddyhttp.HandlerFunc, error) {
	key, consumer, err := k.verifyKey(r)
	return func(w http.ResponseWriter, r *http.Request) error { return k.admit(w, r, next, key, consumer) }, err
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_auth [<matcher>] {
//	    key_auth [<block>]
//	    jwt      <block>
//	    optional
//	}
//
// key_auth and jwt can be repeated. Their blocks are those of dgate_key_auth and dgate_jwt.
func (a *Auth) UnmarshalCaddyfile(d *caddyfile.Dispenser) (err error) {
	var steps []map[string]caddyfile.Unmarshaler
	readMethod := func(name string) error {
		m := methodSpecs[name]().New(nil).(caddyfile.Unmarshaler)
		steps = append(steps, map[string]caddyfile.Unmarshaler{name: m})
		return m.UnmarshalCaddyfile(d.NewFromNextSegment())
	}
	optionReaders := map[string]func() error{
		"optional": options.Flag(&a.Optional),
		"jwt":      func() error { return readMethod("jwt") },
		"key_auth": func() error { return readMethod("key-auth") },
	}

	// The trailing names are the options that may be repeated.
	if err := options.Block(d, optionReaders, "key_auth", "jwt"); err != nil {
		return err
	}

	a.Any, err = json.Marshal(steps)
	return err
}

var (
	_ policy.TraitsAdjuster           = (*Auth)(nil)
	_ policy.Linter                   = (*Auth)(nil)
	_ lint.Linter[policy.LintContext] = (*Auth)(nil)

	_ method = (*JWT)(nil)
	_ method = (*KeyAuth)(nil)
	_ method = (*authenticate)(nil)
)
