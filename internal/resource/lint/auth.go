package lint

import (
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

var (
	unusableIssuer = define("unusable-issuer",
		"No token can be verified with this `issuer` or `jwks`, so all requests are rejected.",
		"Write the issuer as in the claim `iss`, and `jwks` as the `jwks_uri` of its discovery document. For a "+
			"multi-tenant issuer, list `tenants`.")
	unusedKey = define("unused-key",
		"The `key` option of `jwt` has several public keys, but only the first is used.",
		"Use `jwks`, or the policy `auth` with one method for each key.")
	unroutedPath = define("unrouted-path",
		"`jwt` or `oidc` serves a path of its own, such as the login callback, but no route matches that path.",
		"Add the path to the route.")
	// MisroutedLogin needs the routing table, so package check reports it.
	MisroutedLogin = define("misrouted-login",
		"The `callback` or `logout` path of `oidc` goes to a route without that step, or to the step of another OAuth "+
			"client. Users cannot log in, or cannot log out.",
		"Add the path to a route with the step. Give each client its own `callback` and `logout`.")
	// MixedSessionScopes compares routes, so package check reports it.
	MixedSessionScopes = define("mixed-session-scopes",
		"Several `oidc` steps share a session, but differ in `scopes`, `params.audience` or `params.resource`. A "+
			"user's claims and tokens then depend on the page at which the login began.",
		"Use the same values in all these steps, or give one its own `cookie`, `callback` and `logout`.")
	loginScopeClaim = define("login-scope-claim",
		"`oidc` requires the claim `scope` or `scp`. Most providers put it only into access tokens, so every user "+
			"gets 403.",
		"Set `token_headers: { Authorization: access }`, and require the scope in a following `jwt` step.")
	ineffectiveScope = define("ineffective-scope",
		"Scopes are not requested or not required as the options suggest.",
		"Write the provider's own names in `scopes`. To require a scope in `jwt`, add `scope` or `scp` to `claims`.")
	brokenLogout = define("broken-logout",
		"The paths of an `oidc` step are set so that it cannot log users out, or cannot show a page afterwards.",
		"Use different paths for `callback` and `logout`, and a public page for `logged_out`.")
	claimValue = define("claim-value",
		"A required claim is empty, or is a number that is too large for JSON tools to keep exact.",
		"Give the claim a value, and put a large number in quotes.")
	claimHeader = define("claim-header",
		"An entry in the `headers` of an authentication step does not send the intended claim to the upstream.",
		"Write the header first and the claim second, as in `X-User: sub`. `Host` cannot be set.")
)

// KeyAuth has the options of the policy key-auth.
type KeyAuth struct {
	Plans, Tags, KeyHeader []string
	KeyQuery               string
}

// Findings returns the warnings about the options.
func (k KeyAuth) Findings() (f Findings) {
	f.checkConsumerFilter("plans", k.Plans)
	f.checkConsumerFilter("tags", k.Tags)
	f.checkKeyQuery(k.KeyQuery)
	return append(f, droppedHeaderFindings(DroppedHeaderOption, "key_header", k.KeyHeader...)...)
}

// checkKeyQuery checks the option key_query, which names a query parameter.
func (fs *Findings) checkKeyQuery(name string) {
	fs.addIf(strings.ContainsAny(name, "?=&, ") || name == "true", literalValue, "key_query",
		"looks for a query parameter named %q: key_query takes one name, such as apikey", name)
}

// checkConsumerFilter checks an option that admits only the consumers with certain plans or tags.
func (fs *Findings) checkConsumerFilter(option string, list []string) {
	fs.addIf(isExplicitlyEmpty(list), OpenGuard, option,
		"admits every consumer, because %s is an empty list: add entries, or remove it", option)
	for _, entry := range list {
		fs.addIf(looksLikeList(entry), literalValue, option,
			"compares %s with %q literally: write a list of names, such as [a, b]", option, entry)
	}
}

// Tokens has the options that the policies jwt and oidc share.
type Tokens struct {
	Issuer string
	// FixedIssuer is the issuer without the placeholder for a tenant, which the policy does replace.
	FixedIssuer string
	// Google is true for Google's issuer, and MultiTenant for the shared endpoints of Entra ID.
	Google, MultiTenant bool
	Tenants             []string
	Scopes              []string
	// Claims has the required claims that are written as one string, and ClaimValues has the values of the others.
	// ClaimValues has a number only if it is too large for a float64.
	Claims      map[string]string
	ClaimValues map[string][]any
	Headers     map[string]string
	Place       Place
}

// Authenticate has the options of the policy authenticate.
type Authenticate struct {
	Tokens
	Plans []string
}

// Findings returns the warnings about the options.
func (a Authenticate) Findings() Findings {
	f := a.commonFindings()
	f.checkConsumerFilter("plans", a.Plans)
	return f
}

// JWT has the options of the policy jwt.
type JWT struct {
	Tokens
	Audience                    []string
	Resource, JWKS, Key, Cookie string
	KeyQuery                    string
	// FetchesKeys is true if the keys come from a provider, which may sign tokens for other applications too.
	FetchesKeys bool
	// MetadataPath is where the policy serves the metadata of Resource, or "".
	MetadataPath string
}

// entraHost matches the issuers of Entra ID.
var entraHost = regexp.MustCompile(`\.microsoftonline\.|//sts\.windows\.net/|\.ciamlogin\.com/`)

// Findings returns the warnings about the options. The arguments of each addIf are a condition, the rule, the option
// concerned and the message, which continues a sentence that begins with the policy's name.
func (j JWT) Findings() Findings {
	f := j.commonFindings()
	f.checkAudience(j)

	f.addIf(j.MetadataPath != "" && j.isUnrouted(j.MetadataPath), unroutedPath, "resource",
		"cannot serve the metadata of resource, because no route has the path %s: add it to this route", j.MetadataPath)

	// Without the option scopes, the metadata of resource advertises the required claim scp in its place.
	advertisesScpClaim := j.Resource != "" && j.Scopes == nil && j.Claims["scp"] != ""
	f.addIf(
		advertisesScpClaim && entraHost.MatchString(j.Issuer),
		ineffectiveScope,
		"scopes",
		"tells clients to request the scope %q, which Entra ID knows only by its full name: set scopes to <application ID URI>/<scope>",
		j.Claims["scp"],
	)
	f.addIf(len(j.Scopes) > 0 && !j.requiresAnyClaim(), ineffectiveScope, "scopes",
		"advertises scopes, but accepts tokens without them: require scope or scp in claims")

	f.checkNoPlaceholders(j.Place, "scopes", j.Scopes...)
	f.checkNoPlaceholders(j.Place, "audience", j.Audience...)
	f.checkNoPlaceholders(j.Place, "jwks", j.JWKS)

	f.addIf(strings.HasSuffix(j.JWKS, "/.well-known/openid-configuration"), unusableIssuer, "jwks",
		"finds no keys, because jwks is a discovery document: use its jwks_uri, or only issuer")
	// The text "PUBLIC KEY-" occurs twice for each key, in its BEGIN and END lines.
	f.addIf(strings.Count(j.Key, "PUBLIC KEY-") > 2, unusedKey, "key",
		"uses only the first public key in key: for several keys, use jwks or the policy auth")
	f.addIf(j.Cookie == "true" || strings.ContainsAny(j.Cookie, "=;, {"), literalValue, "cookie",
		"looks for a cookie named %q: cookie takes one name, such as session", j.Cookie)
	f.checkKeyQuery(j.KeyQuery)
	return f
}

// OIDC has the options of the policy oidc.
type OIDC struct {
	Tokens
	ClientID, LoggedOut string
	Callback, Logout    string // or their defaults
	Params              map[string]string
	// WantsLogout is true if the user has set logout or logged_out.
	WantsLogout bool
	// MalformedMaxAge is true if Params has a max_age that the policy is to enforce, but cannot read.
	MalformedMaxAge bool
}

// Findings returns the warnings about the options. The arguments of each addIf are a condition, the rule, the option
// concerned and the message, which continues a sentence that begins with the policy's name.
func (o OIDC) Findings() Findings {
	f := o.commonFindings()
	f.checkNoPlaceholders(o.Place, "client_id", o.ClientID)
	f.checkNoPlaceholders(o.Place, "scopes", o.Scopes...)
	f.checkNoPlaceholders(o.Place, "params", slices.Sorted(maps.Values(o.Params))...)
	f.checkNoPlaceholders(o.Place, "logged_out", o.LoggedOut)

	f.addIf(o.isUnrouted(o.Callback), unroutedPath, "callback",
		"cannot complete a login, because no route has the callback path %s: add it to this route", o.Callback)
	f.addIf(o.WantsLogout && o.isUnrouted(o.Logout), unroutedPath, "logout",
		"cannot log out, because no route has the logout path %s: add it to this route", o.Logout)

	const literalPathMessage = "compares the path %s literally: callback and logout take no patterns or escapes"
	f.addIf(strings.ContainsAny(o.Callback, "*{%"), literalValue, "callback", literalPathMessage, o.Callback)
	f.addIf(strings.ContainsAny(o.Logout, "*{%"), literalValue, "logout", literalPathMessage, o.Logout)
	f.addIf(o.Callback == o.Logout, brokenLogout, "logout",
		"cannot log out, because callback and logout are both %s: change one", o.Logout)
	f.addIf(o.LoggedOut == o.Logout || o.LoggedOut == o.Callback, brokenLogout, "logged_out",
		"shows no page after logout, because logged_out is its own path %s: name a public page", o.LoggedOut)
	f.addIf(strings.HasPrefix(o.LoggedOut, "//"), brokenLogout, "logged_out",
		"treats logged_out %s as a path: add https: for another host", o.LoggedOut)

	f.addIf(o.Params["client_secret"] != "", Defect, "params.client_secret",
		"has params.client_secret, but params are for the login URL, which every browser sees: "+
			"remove it, and replace the secret")
	f.addIf(o.Params["scopes"] != "", ineffectiveScope, "params.scopes",
		"does not request params.scopes: use the option scopes")
	f.addIf(o.MalformedMaxAge, OpenGuard, "params.max_age",
		"cannot enforce params.max_age %q: write a number of seconds, such as 300", o.Params["max_age"])

	for _, name := range []string{"scope", "scp"} {
		f.addIf(
			o.Claims[name] != "" || len(o.ClaimValues[name]) > 0,
			loginScopeClaim,
			"claims."+name,
			"requires the claim %s, which ID tokens usually lack: pass the access token to a jwt step with token_headers",
			name,
		)
	}

	isCognito := strings.HasPrefix(o.Issuer, "https://cognito-idp.")
	f.addIf(isCognito && o.LoggedOut == "", brokenLogout, "logged_out",
		"cannot log out of Amazon Cognito without logged_out: set it to a registered sign-out URL")
	f.addIf(isExplicitlyEmpty(o.Scopes), EmptyOption, "scopes",
		"requests profile and email, because scopes is empty: write [openid] for neither")
	for _, scope := range o.Scopes {
		f.addIf(strings.Contains(scope, ","), literalValue, "scopes", "requests %q as one scope: write a list", scope)
		f.addIf(scope == "offline_access" && (isCognito || o.Google), ineffectiveScope, "scopes",
			"requests the scope offline_access, which this provider does not support: remove it")
	}
	return f
}

// isUnrouted reports whether a path is known to have no route.
func (t Tokens) isUnrouted(path string) bool {
	return t.Place.HasRouteForPath != nil && !t.Place.HasRouteForPath(path)
}

// commonFindings returns the warnings about the options that the policies share.
func (t Tokens) commonFindings() (f Findings) {
	f.addIf(t.MultiTenant && len(t.Tenants) == 0, unusableIssuer, "issuer",
		"admits nobody, because the issuer is multi-tenant: list the allowed tenant IDs in tenants")
	f.addIf(strings.Contains(t.Issuer, "/.well-known/"), unusableIssuer, "issuer",
		"admits nobody, because issuer is the URL of a document: remove /.well-known/ and what follows")
	f.addIf(strings.Contains(t.Issuer, "*") || strings.Count(t.Issuer, "://") > 1, literalValue, "issuer",
		"compares the issuer with %q literally: for tokens of several issuers, use the policy auth", t.Issuer)

	f.checkNoPlaceholders(t.Place, "issuer", t.FixedIssuer)
	f.checkClaims(t)
	f.checkClaimHeaders(t.Headers)
	return f
}

// checkNoPlaceholders warns about placeholders in an option that does not replace them. It reports {env.*} only in a
// site, because in the steps of resources, that is reported for the options of all policies alike.
func (fs *Findings) checkNoPlaceholders(place Place, option string, values ...string) {
	for _, value := range values {
		for _, name := range policyinfo.Placeholder.FindAllString(value, -1) {
			variable, isEnv := strings.CutPrefix(name, "{env.")
			fs.addIf(isEnv && place.Site, UnexpandedVariable, option,
				"does not replace %s in %s: write {$%s in a Caddyfile", name, option, variable)
			fs.addIf(!isEnv, UnexpandedVariable, option, "does not replace %s in %s: write a fixed value", name, option)
		}
	}
}

// patternLike matches what other gateways read as a wildcard, a regular expression, a comparison or a list. A comma
// beside = belongs to an LDAP name.
var patternLike = regexp.MustCompile(`\*|^[!^~<>\[]|\|\||&&| \| |^[^=]*,[^=]*$`)

// checkClaims warns about required claims whose names or values do not mean what they appear to.
func (fs *Findings) checkClaims(t Tokens) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(t.Claims)), maps.Keys(t.ClaimValues))
	slices.Sort(names)

	for _, name := range slices.Compact(names) {
		field := "claims." + name
		fs.checkClaimName("claims", name)
		if value, ok := t.Claims[name]; ok {
			fs.addIf(strings.TrimSpace(value) == "", claimValue, field,
				"requires the claim %s to be empty: give it a value", name)
			fs.addIf(patternLike.MatchString(value), literalValue, field,
				"compares the claim %s with %q literally: write a list of exact values, or [%[2]q] if that is meant",
				name, value)
			fs.checkNoPlaceholders(t.Place, field, value)
		}

		for _, value := range t.ClaimValues[name] {
			switch value := value.(type) {
			case string:
				fs.checkNoPlaceholders(t.Place, field, value)
			case json.Number: // only a number that is too large for a float64
				fs.Add(claimValue, field,
					"has the number %s in %s, which JSON tools such as the console round: put it in quotes", value,
					field)
			}
		}
	}
}

// checkClaimName warns about the name of a claim that looks like an expression or a placeholder.
func (fs *Findings) checkClaimName(option, name string) {
	isExpression := strings.ContainsAny(name, "{[,*") || strings.HasPrefix(name, "$") ||
		strings.HasPrefix(name, "http.auth.")
	fs.addIf(isExpression, literalValue, option,
		"looks for a claim named %q in %s: write one name, such as sub or realm_access.roles", name, option)
}

// checkClaimHeaders checks the option headers, which maps the names of headers to claims.
func (fs *Findings) checkClaimHeaders(headers map[string]string) {
	seen := map[string]bool{}
	isCustom := func(name string) bool { return strings.HasPrefix(strings.ToLower(name), "x-") }
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		claim := headers[name]
		canonical := http.CanonicalHeaderKey(name)
		field := "headers." + name
		fs.checkClaimName("headers", claim)
		fs.addIf(isCustom(claim) && !isCustom(name), claimHeader, field,
			"sets the header %s from the claim %s: if they are swapped, write %[2]s: %[1]s", name, claim)
		fs.addIf(seen[canonical], claimHeader, field, "sets the header %s twice: remove one spelling", canonical)
		fs.addIf(canonical == "Host", claimHeader, field, "cannot set Host from a claim: use another header")
		seen[canonical] = true
	}
}
