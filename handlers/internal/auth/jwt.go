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
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/sitedefect"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

func init() { caddy.RegisterModule(new(JWT)) }

// JWT requires a valid JSON Web Token in `Authorization: Bearer <token>`. Other requests get 401, or 403 if the token
// lacks a required claim. The token must have an expiry, and be signed with RS, PS, ES or EdDSA, or with HS if a
// secret is configured.
//
// Later handlers can use the placeholders `{http.auth.user.id}` (the subject) and `{http.auth.user.<claim>}`. The
// access log records the subject as `user_id`.
type JWT struct {
	// The required issuer (`iss`). Unless `jwks`, `key` or a secret is set, its keys are found by OpenID Connect
	// discovery.
	Issuer string `json:"issuer,omitempty"`

	// Accepted tenant IDs (`tid`). A multi-tenant Microsoft Entra ID issuer, such as
	// `https://login.microsoftonline.com/organizations/v2.0`, admits nobody without them.
	Tenants policy.StringList `json:"tenants,omitempty"`

	// PEM certificates of the CAs to trust when connecting to the issuer. On a site, `{file./etc/ca.pem}` reads them
	// from a file. Default: the system's CAs.
	CA string `json:"ca,omitempty"`

	// Accepted audiences (`aud`); one match is enough. `any` alone accepts tokens for all applications. A step that
	// fetches its keys needs this option, `resource`, or a required claim that names the client: `aud`, `azp`,
	// `client_id`, `appid` or `cid`. Default: resource if it is set, else not checked.
	Audience policy.StringList `json:"audience,omitempty" allowlist:"true"`

	// URL of the protected API, such as `https://api.example.com/mcp`, for OAuth discovery (RFC 9728). The policy
	// serves the metadata at `/.well-known/oauth-protected-resource/mcp`, which the route must match, and names it in
	// `WWW-Authenticate`.
	Resource string `json:"resource,omitempty"`

	// Scopes that clients should request for `resource`, such as `api://shop/tools` with Microsoft Entra ID. They are
	// only advertised. To require a scope, use `claims`. Default: the required `scope` or `scp`.
	Scopes policy.StringList `json:"scopes,omitempty"`

	// URL of the JSON Web Key Set. It is cached for ten minutes. A token with an unknown key triggers a refresh, at
	// most every ten seconds.
	JWKS string `json:"jwks,omitempty"`

	// The public key or its certificate, in PEM. On a site, `{file./etc/jwt.pem}` reads it from a file.
	Key string `json:"key,omitempty"`

	// Name of the DGate secret that holds the HMAC key: at least 32 bytes for HS256, 48 for HS384 and 64 for HS512.
	// Only for resources. Changes to the secret apply immediately.
	Secret string `json:"secret,omitempty"`

	// The HMAC key itself, such as `{env.JWT_SECRET}`. Only for sites.
	SharedSecret string `json:"shared_secret,omitempty" use:"-"`

	// Required claims, by name. A value is a string, a number, a boolean, or a list of which one must match. It must
	// equal the whole claim, or an element if the claim is a list. For `scope` and `scp`, all its space-separated words
	// must be granted. Dots select nested claims, as in `realm_access.roles`.
	Claims map[string]json.RawMessage `json:"claims,omitempty" allowlist:"true"`

	// Keep the claim `email` even if `email_verified` is false. Such an address may not belong to the user. Default:
	// false.
	TrustUnverifiedEmail bool `json:"trust_unverified_email,omitempty"`

	// Request headers to set from claims, such as `X-User: sub`. The client's own values are removed.
	// On routes, prefer `identityHeaders` of the service, which covers all its routes.
	Headers map[string]string `json:"headers,omitempty"`

	// Query parameter that holds the token if there is no Authorization header, for EventSource and WebSocket. The
	// upstream and the logs do not get it, but a URL can end up in the logs of other servers. Default: none.
	KeyQuery string `json:"key_query,omitempty"`

	// Cookie that holds the token if there is no Authorization header or `key_query` parameter. Unverified cookies of
	// this name are not forwarded.
	Cookie string `json:"cookie,omitempty"`

	// Allowed clock skew. Default: 1m.
	Leeway caddy.Duration `json:"leeway,omitempty"`

	// When WebSockets, event streams and gRPC calls end: true for `exp` plus leeway, false for never. Other responses
	// are not interrupted. Default: an hour after `exp`.
	CloseOnExpiry *bool `json:"close_on_expiry,omitempty"`

	env            *policy.Env
	closed         error // see [sitedefect.Check]
	requiredClaims claimRules
	audiences      []string // nil accepts any

	issuerRef      issuerRef
	events         *request.Reporter
	keys           jwt.Keys // nil if Secret is set
	cache          *jwt.Cache
	oauthResource  *protectedResource // nil without Resource
	identityMethod identity.Method
}

// JWTSpec describes the policy jwt.
func JWTSpec() policy.Spec {
	access := policy.Access{
		Allow:   []string{"audience", "claims", "tenants"},
		Neutral: []string{"headers", "key_query", "cookie", "scopes", "close_on_expiry"},
	}

	return policy.Spec{
		Name:    "jwt",
		Example: "jwt: { issuer: https://id.example.com/, audience: shop }",
		New:     func(env *policy.Env) policy.Handler { return &JWT{env: env} },
		Traits: policy.Traits{
			Phase:        policy.PhaseAuthentication,
			Guard:        policy.KnownGuard,
			Rehearsal:    policy.Run,
			KeepsRequest: true,
			Access:       policyinfo.WithWildcard(access, "audience", lint.AnyAudience),
		},
	}
}

// CaddyModule implements [caddy.Module].
func (*JWT) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_jwt", New: func() caddy.Module { return new(JWT) }}
}

// Provision implements [caddy.Provisioner]. It validates the options, fills in their defaults, and sets up the source
// of keys.
func (j *JWT) Provision(ctx caddy.Context) (err error) {
	if j.closed, err = sitedefect.Check(ctx, j.env, j); err != nil {
		return err
	}

	j.env.LogWarnings(ctx, j)               // does nothing unless the handler belongs to a site
	j.env = cmp.Or(j.env, policy.SiteEnv()) // env is nil for a Caddyfile directive
	j.events = request.NewEventReporter(ctx, j.env.Site, j.env.Values)

	if j.Leeway == 0 {
		j.Leeway = caddy.Duration(jwt.Leeway)
	}
	if j.Leeway < 0 {
		return errors.New("leeway must not be negative")
	}

	if j.requiredClaims, err = compileClaims(j.Claims); err != nil {
		return err
	}
	if err := checkClaimHeaders(j.Headers); err != nil {
		return err
	}
	if err := jwt.CheckTenants(j.Issuer, j.Tenants); err != nil {
		return err
	}

	if j.oauthResource, err = newProtectedResource(j); err != nil {
		return err
	}
	j.audiences = j.acceptedAudiences()

	if j.KeyQuery != "" { // Caddy redacts the other locations itself
		if err := redactSiteLogs(ctx, j.env, j); err != nil {
			return err
		}
	}

	j.cache = jwt.NewCache()
	j.identityMethod.Signer = j.signer()
	return j.provisionKeys(ctx)
}

// acceptedAudiences returns the audiences of which a token must have one, or nil if that is not checked.
func (j *JWT) acceptedAudiences() []string {
	switch {
	case j.hasAnyAudience():
		return nil
	case len(j.Audience) == 0 && j.Resource != "":
		return []string{j.Resource}
	}
	return j.Audience
}

func (j *JWT) hasAnyAudience() bool { return len(j.Audience) == 1 && j.Audience[0] == lint.AnyAudience }

// inlineSigner is the signer of the options key and shared_secret. It does not depend on their values, so that users
// keep their rate limit counts when the key is rotated.
const inlineSigner = "key"

// signer returns the [identity.Method.Signer] of the step, which keeps apart users who have the same subject but come
// from different sources of keys. It is empty if an issuer is required.
func (j *JWT) signer() string {
	switch {
	case j.Issuer != "":
		return ""
	case j.JWKS != "":
		return "jwks:" + j.JWKS
	case j.Secret != "":
		return "secret:" + j.Secret
	}
	return inlineSigner
}

// Cleanup implements [caddy.CleanerUpper].
func (j *JWT) Cleanup() error { return j.issuerRef.release() }

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (j *JWT) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	redact.Span(r) // a directive may have no dgate handler before it
	if j.closed != nil {
		return j.closed
	}

	request.StateOf(r).MarkUncacheable() // the response depends on the user, so caches must not share it
	if j.oauthResource.isMetadataRequest(r) {
		return j.oauthResource.serveMetadata(w, r)
	}

	claims, err := j.verifyToken(r)
	if err != nil {
		return j.reject(w, err)
	}
	return j.admit(w, r, next, claims)
}

// admit sets the identity of a request whose token was verified, and passes it on.
func (j *JWT) admit(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, claims map[string]any) error {
	j.removeQueryToken(r)
	j.setIdentity(r, claims)
	return serveUntilExpClaim(w, r, next, claims, time.Duration(j.Leeway), j.CloseOnExpiry)
}

// reject sets the challenge for an error of verifyToken, and returns the error with its status. An error that is not
// the token's fault, such as unavailable keys, gets 503.
func (j *JWT) reject(w http.ResponseWriter, err error) error {
	if rejected, ok := errors.AsType[*bearerError](err); ok {
		w.Header().Add("WWW-Authenticate", j.oauthResource.extendChallenge(rejected.challenge()))
		return caddyhttp.Error(rejected.status, err)
	}
	return caddyhttp.Error(http.StatusServiceUnavailable, err)
}

// setIdentity sets the identity of a request whose token was verified.
func (j *JWT) setIdentity(r *http.Request, claims map[string]any) {
	if j.Cookie != "" {
		// Only the cookie that was verified may reach the upstream.
		numToKeep := 0
		if j.readsCookie(r) {
			numToKeep = 1
		}
		request.DropCookies(r, numToKeep, func(name string) bool { return name == j.Cookie })
	}

	user := identity.OfUser(claims)
	user.Method = &j.identityMethod
	request.SetIdentity(r, j, user)
	setClaimHeaders(r, claims, j.Headers)
}

// bearerError is an error response of RFC 6750.
type bearerError struct {
	status      int
	code        string // empty if there is no token
	description string
}

func (e *bearerError) Error() string { return e.description }

var quotedStringEscaper = strings.NewReplacer(`"`, "'", `\`, `\\`)

// challenge returns the value of WWW-Authenticate.
func (e *bearerError) challenge() string {
	if e.code == "" {
		return "Bearer"
	}
	return fmt.Sprintf(`Bearer error="%s", error_description="%s"`, e.code, quotedStringEscaper.Replace(e.description))
}

// verifyToken verifies the token of a request and returns its claims. It does not change the request. If the client is
// at fault, the error is or wraps a [*bearerError].
func (j *JWT) verifyToken(r *http.Request) (map[string]any, error) {
	token, hasSeveralTokens := j.token(r)
	switch {
	case hasSeveralTokens: // the upstream could read the unverified one
		return nil, &bearerError{
			status: http.StatusUnauthorized, code: "invalid_token", description: "the request has several tokens",
		}
	case token == "":
		return nil, &bearerError{status: http.StatusUnauthorized, description: "the request has no token"}
	}

	claims, err := j.checkValidity(r, token)
	if err != nil {
		return nil, err
	}

	if !j.TrustUnverifiedEmail {
		claims = withoutUnverifiedEmail(claims)
	}
	if unmetClaim := j.requiredClaims.describeUnmet(claims); unmetClaim != "" {
		return nil, &bearerError{
			status: http.StatusForbidden, code: "insufficient_scope", description: "the token lacks " + unmetClaim,
		}
	}
	return claims, nil
}

// checkValidity checks the signature, issuer, audience and expiry of a token, and returns its claims. Its errors are
// those of verifyToken.
func (j *JWT) checkValidity(r *http.Request, token string) (map[string]any, error) {
	rules := jwt.Rules{
		Keys:     j.keys,
		Issuer:   j.Issuer,
		Tenants:  j.Tenants,
		Audience: j.audiences,
		Leeway:   time.Duration(j.Leeway),
		Cache:    j.cache,
	}
	if rules.Keys == nil { // the key is a DGate secret, which may change at any time
		var err error
		if rules.Keys, err = j.secretKeys(r); err != nil {
			return nil, err
		}
	}

	claims, err := rules.Verify(r.Context(), token)
	refreshErr := j.reportKeyFetch(r.Context()) // the error of the last fetch of the issuer's keys, or nil
	if invalid, ok := errors.AsType[*jwt.InvalidError](err); ok {
		rejected := &bearerError{status: http.StatusUnauthorized, code: "invalid_token", description: invalid.Reason}
		if refreshErr != nil && errors.Is(err, jwt.ErrSignature) {
			return nil, j.reportStaleKeys(r, rejected, refreshErr)
		}
		return nil, rejected
	}
	return claims, err
}

// reportStaleKeys records that a rejected token may be signed with a new key that has an old one's ID. It returns
// rejected, wrapped with refreshErr, the error of that fetch. Those details are for the operator: the client sees only
// the WWW-Authenticate header that is built from rejected.
func (j *JWT) reportStaleKeys(r *http.Request, rejected *bearerError, refreshErr error) error {
	eventSubject := request.SubjectOf(r.Context(), "JWT", request.StateOf(r).Route)
	const noDetail, noQuery = "", ""
	j.events.Warn(r.Context(), eventSubject, "a token got 401 while the issuer's keys are stale", noDetail)
	return fmt.Errorf("%w, which are stale: %s", rejected, traffic.Redact(refreshErr.Error(), noQuery, nil))
}

// AdjustTraits implements [policy.TraitsAdjuster].
func (j *JWT) AdjustTraits(t *policy.Traits) {
	t.IdentityHeaders = slices.AppendSeq(t.IdentityHeaders, maps.Keys(j.Headers))
	t.CredentialHeaders = append(t.CredentialHeaders, authorization)

	if j.KeyQuery != "" {
		t.CredentialParams = append(t.CredentialParams, j.KeyQuery)
	}

	// Record the defaults of the options that decide who is admitted: the resource as the audience, and no tenants.
	if j.Resource != "" {
		t.Access = policyinfo.WithDefault(t.Access, "audience", j.Resource)
	}
	if jwt.IsMultiTenant(j.Issuer) {
		t.Access = policyinfo.WithDefault(t.Access, "tenants")
	}
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_jwt [<matcher>] {
//	    issuer        <url>
//	    tenants       <ids...>
//	    ca            <pem>
//	    audience      <names...>
//	    resource      <url>
//	    scopes        <names...>
//	    jwks          <url>
//	    key           <pem>
//	    shared_secret <secret>
//	    claim         <name> <values...>
//	    header        <name> <claim>
//	    key_query     <name>
//	    cookie        <name>
//	    leeway        <duration>
//	    trust_unverified_email
//	    close_on_expiry [true|false]
//	}
//
// claim and header can be repeated. A claim must have one of its values; scope and scp must have all.
func (j *JWT) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return options.Block(d, map[string]func() error{
		"tenants":       options.Strings(d, &j.Tenants),
		"ca":            options.String(d, &j.CA),
		"issuer":        options.String(d, &j.Issuer),
		"audience":      options.Strings(d, &j.Audience),
		"resource":      options.String(d, &j.Resource),
		"scopes":        options.Strings(d, &j.Scopes),
		"jwks":          options.String(d, &j.JWKS),
		"key":           options.String(d, &j.Key),
		"shared_secret": options.String(d, &j.SharedSecret),
		"claim":         func() error { return parseClaim(d, &j.Claims) },
		"header":        options.Pair(d, &j.Headers),
		"key_query":     options.String(d, &j.KeyQuery),
		"cookie":        options.String(d, &j.Cookie),
		"leeway": func() error {
			err := options.Duration(d, &j.Leeway)()
			j.Leeway = cmp.Or(j.Leeway, noLeeway) // a stored 0 would select the default
			return err
		},

		"trust_unverified_email": options.Flag(&j.TrustUnverifiedEmail),
		"close_on_expiry":        options.OptionalBool(d, &j.CloseOnExpiry),
	}, "claim", "header") // these may be repeated
}

var (
	_ policy.TraitsAdjuster           = (*JWT)(nil)
	_ policy.Linter                   = (*JWT)(nil)
	_ policy.SecretChecker            = (*JWT)(nil)
	_ lint.Linter[policy.LintContext] = (*JWT)(nil)
)
