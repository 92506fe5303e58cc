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
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/sitedefect"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/allowlist"
	"github.com/dgate-io/caddy-dgate/internal/auth/cookiekey"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/internal/auth/lease"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

func init() { caddy.RegisterModule(new(OIDC)) }

// OIDC requires users to log in with an OpenID Connect provider. Without a session, page navigations are redirected to
// the provider and other requests get 401. The session is an encrypted cookie that every node can read, and lasts as
// long as the provider renews it.
//
// Later handlers can use the placeholders `{http.auth.user.id}` (the subject) and `{http.auth.user.<claim>}`. The
// access log records the subject as `user_id`. Claims come from the ID token and the UserInfo endpoint.
type OIDC struct {
	// The provider's issuer URL, without `/.well-known/openid-configuration`. Required.
	Issuer string `json:"issuer,omitempty"`

	// Where DGate reaches the provider, such as `http://keycloak:8080`. It replaces the issuer's scheme, host and port in
	// DGate's own calls, but not for browsers. Default: the issuer.
	InternalURL string `json:"internal_url,omitempty"`

	// Send the issuer's host to internal_url, in `Host` and `X-Forwarded-Host`, and its scheme in `X-Forwarded-Proto`.
	// Set it if the provider, or a proxy in front of it, chooses by these headers. Default: false.
	SendIssuerHost bool `json:"send_issuer_host,omitempty"`

	// Accepted tenant IDs (`tid`). A multi-tenant Microsoft Entra ID issuer, such as
	// `https://login.microsoftonline.com/organizations/v2.0`, admits nobody without them.
	Tenants policy.StringList `json:"tenants,omitempty"`

	// PEM certificates of the CAs to trust when connecting to the issuer. On a site, `{file./etc/ca.pem}` reads them
	// from a file. Default: the system's CAs.
	CA string `json:"ca,omitempty"`

	// The OAuth client ID. Required.
	ClientID string `json:"client_id,omitempty"`

	// Name of the DGate secret that holds the client secret.
	// Required in resources, and not available on sites. Changes to the secret apply immediately.
	Secret string `json:"secret,omitempty"`

	// The client secret, such as `{env.CLIENT_SECRET}`. Only for sites.
	ClientSecret string `json:"client_secret,omitempty" use:"-"`

	// Send the client ID and secret in the body of token requests, even if the provider offers Basic authentication.
	// LemonLDAP::NG needs this for a secret with characters such as `+`. Default: false.
	SecretInBody bool `json:"secret_in_body,omitempty"`

	// Name of the DGate secret that encrypts the cookies, with at least 16 random characters. On a site, it is the
	// value, such as `{env.COOKIE_SECRET}`. Whoever knows the value can be any user, and a new value ends all sessions.
	// Set it if gateways that are no cluster share sessions. Default: a key that the gateway generates.
	CookieSecret string `json:"cookie_secret,omitempty"`

	// Renew a session at the latest after this time, and end it if the provider refuses or has issued no refresh token.
	// Default: after three quarters of the access token's lifetime.
	RenewAfter caddy.Duration `json:"renew_after,omitempty"`

	// Time after the login at which a session ends, however often it was renewed. Default: no limit.
	MaxSession caddy.Duration `json:"max_session,omitempty"`

	// Scopes to request in addition to `openid`. Many providers issue refresh tokens only with `offline_access`.
	// Default: profile, email.
	Scopes policy.StringList `json:"scopes,omitempty"`

	// Additional parameters of the authorization request, such as `prompt: consent`. A session that does not meet
	// `max_age` or `acr_values` needs a new login.
	Params map[string]string `json:"params,omitempty"`

	// Parameters to send without enforcing them: `max_age`, `acr_values` or both. Use it if the provider's ID token
	// does not confirm them. Users can then bypass these requirements. Default: none.
	Hints policy.StringList `json:"hints,omitempty"`

	// Required claims, by name. A value is a string, a number, a boolean, or a list of which one must match. It must
	// equal the whole claim, or an element if the claim is a list. Dots select nested claims, as in
	// `realm_access.roles`. ID tokens usually have no `scope`: check that with token_headers and a `jwt` step.
	Claims map[string]json.RawMessage `json:"claims,omitempty" allowlist:"true"`

	// Keep the claim `email` even if `email_verified` is false. Such an address may not belong to the user. Default:
	// false.
	TrustUnverifiedEmail bool `json:"trust_unverified_email,omitempty"`

	// Request headers to set from claims, such as `X-User: sub`. The client's own values are removed.
	// On routes, prefer `identityHeaders` of the service, which covers all its routes.
	Headers map[string]string `json:"headers,omitempty"`

	// Request headers to set to the user's `access` or `id` token, such as `Authorization: access`. Only Authorization
	// gets the prefix `Bearer`. The client's own values are replaced. Default: none.
	TokenHeaders map[string]string `json:"token_headers,omitempty"`

	// Path of the redirect URL that is registered with the provider. It must be routed to this policy. Default:
	// `/oauth2/callback`.
	Callback string `json:"callback,omitempty"`

	// Path that ends the session, here and at the provider. It must be routed to this policy. Default:
	// `/oauth2/logout`.
	Logout string `json:"logout,omitempty"`

	// Path or URL to redirect to after logout. Most providers require it to be registered. Default: a page of the
	// provider.
	LoggedOut string `json:"logged_out,omitempty"`

	// Do not revoke the refresh token at logout. Set it for a provider that would also end the user's other sessions,
	// such as Google. A copy of the cookie can then still be renewed. Default: false.
	SkipRevocation bool `json:"skip_revocation,omitempty"`

	// Name of the session cookie. Default: derived from issuer, client_id and cookie_domain.
	Cookie string `json:"cookie,omitempty"`

	// Domain whose hosts share the session and its logout, such as `example.com`. Every subdomain receives the cookie,
	// and can act as the user. Default: only the requested host.
	CookieDomain string `json:"cookie_domain,omitempty"`

	// When WebSockets, event streams and gRPC calls end: false for never, true for the expiry of the access token with
	// which they began, or earlier at renew_after or max_session. Other responses are not interrupted. Default: at
	// max_session, or else an hour after that expiry.
	CloseOnExpiry *bool `json:"close_on_expiry,omitempty"`

	env             *policy.Env
	closed          error // see [sitedefect.Check]
	requiredClaims  claimRules
	issuerRef       issuerRef
	provider        *provider
	assurance       assurance // how recent and how strong a login must be
	tokens          tokenDemand
	hasCustomCookie bool
	leases          func() lease.Client
	gatewayKey      func() cookiekey.Source
}

// reservedParams are authorization parameters that the policy sets, or that ask for a response it cannot read.
var reservedParams = []string{
	"client_id", "code_challenge", "code_challenge_method", "nonce", "redirect_uri", "request", "request_uri",
	"response_mode", "response_type", "scope", "state",
}

// OIDCSpec describes the policy oidc.
func OIDCSpec() policy.Spec {
	access := policy.Access{
		Allow: []string{"claims", "tenants"},
		Neutral: []string{
			"secret", "scopes", "headers", "callback", "logout", "logged_out", "skip_revocation", "cookie",
			"token_headers", "cookie_domain", "close_on_expiry", "send_issuer_host", "secret_in_body",
			"cookie_secret",
		},
	}
	access = policyinfo.WithTimeLimits(access, "renew_after", "max_session")

	return policy.Spec{
		Name:    "oidc",
		Example: "oidc: { issuer: https://id.example.com/, client_id: shop, secret: shop-login }",
		New:     func(env *policy.Env) policy.Handler { return &OIDC{env: env} },
		Traits: policy.Traits{
			Phase: policy.PhaseAuthentication, Guard: policy.KnownGuard, KeepsRequest: true,
			Access: access,
		},
	}
}

// CaddyModule implements [caddy.Module].
func (*OIDC) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_oidc", New: func() caddy.Module { return new(OIDC) }}
}

// Provision implements [caddy.Provisioner]. It validates the options, fills in their defaults, and acquires the
// provider that handlers with the same issuer and client share.
func (o *OIDC) Provision(ctx caddy.Context) (err error) {
	if o.closed, err = sitedefect.Check(ctx, o.env, o); err != nil {
		return err
	}

	o.env.LogWarnings(ctx, o)               // accepts a nil o.env
	o.env = cmp.Or(o.env, policy.SiteEnv()) // env is nil for a directive in a Caddyfile

	if err := checkURL("issuer", o.Issuer); err != nil {
		return err
	}
	if err := o.checkInternalURL(); err != nil {
		return err
	}
	if o.ClientID == "" {
		return errors.New("client_id is required")
	}
	if err := o.provisionSecrets(ctx); err != nil {
		return err
	}
	if err := o.checkTimeLimits(); err != nil {
		return err
	}

	if o.requiredClaims, err = compileClaims(o.Claims); err != nil {
		return err
	}
	if err := cmp.Or(checkClaimHeaders(o.Headers), jwt.CheckTenants(o.Issuer, o.Tenants)); err != nil {
		return err
	}

	if err := o.checkParams(); err != nil {
		return err
	}
	o.assurance = assuranceOf(o.Params, o.Hints)
	if err := o.provisionTokenHeaders(); err != nil {
		return err
	}

	if len(o.Scopes) == 0 {
		o.Scopes = policy.StringList{"profile", "email"}
	}
	if err := o.provisionPaths(); err != nil {
		return err
	}
	if err := o.provisionCookie(); err != nil {
		return err
	}

	key := issuerKey{
		issuer: o.Issuer, internalURL: o.InternalURL, sendIssuerHost: o.SendIssuerHost, clientID: o.ClientID, ca: o.CA,
	}
	sharedIssuer, err := o.issuerRef.acquire(o.env, key)
	if err != nil {
		return err
	}

	o.provider = sharedIssuer.provider
	o.provider.logger.Store(ctx.Logger())
	o.provider.events.Store(request.NewEventReporter(ctx, o.env.Site, o.env.Values))
	// The lookups wait for their first use, because a later handler may be what loads the app.
	o.leases = sync.OnceValue(func() lease.Client { return findLeases(ctx, o.env) })
	o.gatewayKey = sync.OnceValue(func() cookiekey.Source { return findGatewayKey(ctx, o.env) })
	return redactSiteLogs(ctx, o.env, o)
}

// checkParams validates Params and Hints.
func (o *OIDC) checkParams() error {
	for name := range o.Params {
		if slices.Contains(reservedParams, name) {
			return fmt.Errorf("params: %s is reserved for this policy", name)
		}
	}
	for _, name := range o.Hints {
		if name != paramMaxAge && name != paramACRValues {
			return fmt.Errorf("hints: %q must be max_age or acr_values; no other parameter is enforced", name)
		}
	}
	return nil
}

// provisionCookie fills in the default of Cookie, and validates it and CookieDomain.
func (o *OIDC) provisionCookie() error {
	if err := o.provisionCookieDomain(); err != nil {
		return err
	}

	o.hasCustomCookie = o.Cookie != ""
	if !o.hasCustomCookie {
		o.Cookie = defaultCookieName(o.Issuer, o.ClientID, o.CookieDomain)
	}
	if err := (&http.Cookie{Name: o.Cookie}).Valid(); err != nil {
		return fmt.Errorf("cookie: %q is not a valid cookie name", o.Cookie)
	}
	return nil
}

// provisionPaths fills in the defaults of Callback and Logout, and validates them and LoggedOut.
func (o *OIDC) provisionPaths() error {
	for path, defaultPath := range map[*string]string{&o.Callback: defaultCallback, &o.Logout: defaultLogout} {
		if *path == "" {
			*path = defaultPath
		}
		if !strings.HasPrefix(*path, "/") || strings.ContainsAny(*path, "?#;") {
			return fmt.Errorf("%q must be a path such as %s", *path, defaultPath)
		}
	}

	if o.LoggedOut != "" && !strings.HasPrefix(o.LoggedOut, "/") {
		return checkURL("logged_out", o.LoggedOut)
	}
	return nil
}

// newClient returns the OAuth client for one request, with the current values of the secrets.
func (o *OIDC) newClient(r *http.Request) (*oauthClient, error) {
	clientSecret, cookieSecret, err := o.currentSecrets(r)
	if err != nil {
		return nil, err
	}

	cipher, err := newCookieCipher(cookieSecret, o.Issuer, o.ClientID)
	if err != nil {
		return nil, err
	}
	return &oauthClient{
		OIDC:         o,
		clientSecret: clientSecret,
		cookieSecret: cookieSecret,
		cookies: clientCookies{
			name:          o.Cookie,
			cipher:        cipher,
			secure:        strings.HasPrefix(requestedOrigin(r), "https:"),
			domain:        o.CookieDomain,
			hasCustomName: o.hasCustomCookie,
		},
	}, nil
}

const (
	defaultCallback = "/oauth2/callback"
	defaultLogout   = "/oauth2/logout"
)

// Cleanup implements [caddy.CleanerUpper].
func (o *OIDC) Cleanup() error { return o.issuerRef.release() }

// ServeHTTP implements [caddyhttp.MiddlewareHandler]. It serves the callback and logout paths itself. Any other request
// continues if its session meets the requirements, and starts a login if it has none.
func (o *OIDC) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	redact.Span(r) // a directive may have no dgate handler before it
	if o.closed != nil {
		return o.closed
	}

	request.StateOf(r).MarkUncacheable() // the response depends on the user, so caches must not share it
	client, err := o.newClient(r)
	if err != nil {
		return caddyhttp.Error(http.StatusServiceUnavailable, err)
	}

	request.RestoreLoginCookies(r, policyinfo.Login{Cookie: o.Cookie})
	switch originalURL(r).Path {
	case o.Callback:
		return client.finishLogin(w, r)
	case o.Logout:
		return client.logOut(w, r)
	}

	// The cookies that a renewal adds must reach the browser whatever later handlers do.
	cookiesBefore := len(w.Header()["Set-Cookie"])
	s, claims, err := client.sessionAndClaims(w, r)
	if renewed := w.Header()["Set-Cookie"][cookiesBefore:]; len(renewed) > 0 {
		w = newRenewalWriter(w, renewed)
	}
	if errors.Is(err, errNoSession) {
		return client.beginLogin(w, r, err)
	}
	if err != nil {
		return caddyhttp.Error(http.StatusServiceUnavailable, err)
	}

	// Routes with lower requirements or other tenants may share the session, so it is checked for each request.
	if err := o.assurance.check(claims); err != nil {
		return client.beginLogin(w, r, err)
	}
	if err := jwt.CheckIssuer(claims, o.Issuer, o.Tenants); err != nil {
		return caddyhttp.Error(http.StatusForbidden, err)
	}

	if !o.TrustUnverifiedEmail {
		claims = withoutUnverifiedEmail(claims)
	}
	if unmetClaim := o.requiredClaims.describeUnmet(claims); unmetClaim != "" {
		return caddyhttp.Error(http.StatusForbidden, errors.New("the user lacks "+unmetClaim))
	}

	client.cookies.removeFrom(r)
	caddyhttp.SetVar(r.Context(), "dgate.logout", &o.Logout) // for the console; a pointer needs no allocation
	if len(o.Claims) > 0 {
		caddyhttp.SetVar(r.Context(), allowlist.Variable, allowlist.Match{})
	}
	request.SetIdentity(r, o, identity.OfUser(claims))
	setClaimHeaders(r, claims, o.Headers)
	o.setTokenHeaders(r, s)

	return o.serveUntilExpiry(w, r, next, s)
}

// AdjustTraits implements [policy.TraitsAdjuster].
func (o *OIDC) AdjustTraits(t *policy.Traits) {
	t.IdentityHeaders = slices.AppendSeq(t.IdentityHeaders, maps.Keys(o.Headers))
	// Token headers are no identity headers: if the step is skipped, a client may send a token of its own.
	t.CredentialHeaders = slices.AppendSeq(t.CredentialHeaders, maps.Keys(o.TokenHeaders))
	t.CredentialParams = append(t.CredentialParams, paramIDTokenHint)

	if jwt.IsMultiTenant(o.Issuer) {
		t.Access = policyinfo.WithDefault(t.Access, "tenants")
	}
}

// Login implements [policyinfo.LoginHandler]. It does not need Provision.
func (o *OIDC) Login() policyinfo.Login {
	domain := normalizeCookieDomain(o.CookieDomain)
	name := cmp.Or(o.Cookie, defaultCookieName(o.Issuer, o.ClientID, domain))
	return policyinfo.Login{Cookie: name}
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_oidc [<matcher>] {
//	    issuer        <url>
//	    internal_url  <url>
//	    tenants       <ids...>
//	    ca            <pem>
//	    client_id     <id>
//	    client_secret <secret>
//	    scopes        <names...>
//	    param         <name> <value>
//	    hints         <names...>
//	    claim         <name> <values...>
//	    header        <name> <claim>
//	    token_header  <name> access|id
//	    callback      <path>
//	    logout        <path>
//	    logged_out    <path|url>
//	    cookie        <name>
//	    cookie_domain <domain>
//	    cookie_secret <secret>
//	    renew_after   <duration>
//	    max_session   <duration>
//	    secret_in_body
//	    send_issuer_host
//	    trust_unverified_email
//	    close_on_expiry [true|false]
//	    skip_revocation
//	}
//
// param, claim, header and token_header can be repeated. A claim must have one of its values; scope and scp must have
// all.
func (o *OIDC) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return options.Block(d, map[string]func() error{
		"tenants":       options.Strings(d, &o.Tenants),
		"ca":            options.String(d, &o.CA),
		"issuer":        options.String(d, &o.Issuer),
		"client_id":     options.String(d, &o.ClientID),
		"client_secret": options.String(d, &o.ClientSecret),
		"scopes":        options.Strings(d, &o.Scopes),
		"param":         options.Pair(d, &o.Params),
		"hints":         options.Strings(d, &o.Hints),
		"claim":         func() error { return parseClaim(d, &o.Claims) },
		"header":        options.Pair(d, &o.Headers),
		"callback":      options.String(d, &o.Callback),
		"logout":        options.String(d, &o.Logout),
		"logged_out":    options.String(d, &o.LoggedOut),
		"cookie":        options.String(d, &o.Cookie),
		"cookie_domain": options.String(d, &o.CookieDomain),
		"cookie_secret": options.String(d, &o.CookieSecret),
		"renew_after":   options.Duration(d, &o.RenewAfter),
		"max_session":   options.Duration(d, &o.MaxSession),
		"internal_url":  options.String(d, &o.InternalURL),
		"token_header":  options.Pair(d, &o.TokenHeaders),

		"trust_unverified_email": options.Flag(&o.TrustUnverifiedEmail),
		"close_on_expiry":        options.OptionalBool(d, &o.CloseOnExpiry),
		"skip_revocation":        options.Flag(&o.SkipRevocation),
		"send_issuer_host":       options.Flag(&o.SendIssuerHost),
		"secret_in_body":         options.Flag(&o.SecretInBody),
	}, "param", "claim", "header", "token_header") // these options may be repeated
}

var (
	_ policy.TraitsAdjuster           = (*OIDC)(nil)
	_ policyinfo.LoginHandler         = (*OIDC)(nil)
	_ policy.Linter                   = (*OIDC)(nil)
	_ policy.SecretChecker            = (*OIDC)(nil)
	_ lint.Linter[policy.LintContext] = (*OIDC)(nil)
)
