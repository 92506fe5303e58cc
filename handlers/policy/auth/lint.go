package auth

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/jwt"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// findings collects the warnings of jwt and oidc.
type findings struct {
	site     bool
	warnings []string
}

func (f *findings) addIf(condition bool, format string, args ...any) {
	if condition {
		f.warnings = append(f.warnings, fmt.Sprintf(format, args...))
	}
}

const discoveryPath = "/.well-known/openid-configuration"

// Lint implements [policy.Linter].
func (j *JWT) Lint(c policy.LintContext) []string {
	f := findings{site: j.env == nil || j.env.Site}
	f.issuer(j.Issuer, j.Tenants)
	f.claims(j.Claims, j.ClaimValues)
	f.headers(j.Headers)
	f.addIf(
		j.Resource == "" && j.Audience != nil && len(j.Audience) == 0,
		"accepts any audience, because audience is an empty list: add entries, or remove it",
	)
	f.addIf(
		j.Resource == "" && j.Audience == nil && len(j.Claims)+len(j.ClaimValues) == 0 &&
			(jwt.IsGoogle(j.Issuer) || isMultiTenant(j.Issuer)),
		"accepts tokens that %s issued for any application: set audience", j.Issuer,
	)
	for _, audience := range j.Audience {
		f.addIf(
			audience == "" || strings.ContainsAny(audience, ",* "),
			"compares the audience with %q literally: for several audiences, write a list",
			audience,
		)
	}
	if p, _ := newProtectedResource(j); p != nil && c.Routed != nil { // Provision reports the error
		f.addIf(
			!c.Routed(p.path),
			"cannot serve the metadata of resource, because no route has the path %s: add it to this route",
			p.path,
		)
	}
	entra := slices.ContainsFunc(
		[]string{".microsoftonline.", "//sts.windows.net/", ".ciamlogin.com/"},
		func(host string) bool { return strings.Contains(j.Issuer, host) },
	)
	f.addIf(
		entra && j.Resource != "" && j.Scopes == nil && j.Claims["scp"] != "",
		"tells clients to request the scope %q, which Entra ID knows only by its full name: set scopes to <application ID URI>/<scope>",
		j.Claims["scp"],
	)
	f.addIf(
		len(j.Scopes) > 0 && len(j.Claims)+len(j.ClaimValues) == 0,
		"advertises scopes, but accepts tokens without them: require scope or scp in claims",
	)
	f.literal("scopes", j.Scopes...)
	f.literal("audience", j.Audience...)
	f.literal("jwks", j.JWKS)
	f.addIf(
		strings.HasSuffix(j.JWKS, discoveryPath),
		"finds no keys, because jwks is a discovery document: use its jwks_uri, or only issuer",
	)
	f.addIf(
		strings.Count(j.Key, "PUBLIC KEY-") > 2,
		"uses only the first public key in key: for several keys, use jwks or the policy auth",
	)
	f.addIf(
		j.Cookie == "true" || strings.ContainsAny(j.Cookie, "=;, {"),
		"looks for a cookie named %q: cookie takes one name, such as session",
		j.Cookie,
	)
	return f.warnings
}

// Lint implements [policy.Linter].
func (o *OIDC) Lint(c policy.LintContext) []string {
	f := findings{site: o.env == nil || o.env.Site}
	f.issuer(o.Issuer, o.Tenants)
	f.claims(o.Claims, o.ClaimValues)
	f.headers(o.Headers)
	f.literal("client_id", o.ClientID)
	f.literal("scopes", o.Scopes...)
	f.literal("params", slices.Sorted(maps.Values(o.Params))...)
	f.literal("logged_out", o.LoggedOut)

	callback, logout := cmp.Or(o.Callback, defaultCallback), cmp.Or(o.Logout, defaultLogout)
	if c.Routed != nil {
		f.addIf(
			!c.Routed(callback),
			"cannot complete a login, because no route has the callback path %s: add it to this route",
			callback,
		)
		f.addIf(
			o.Logout+o.LoggedOut != "" && !c.Routed(logout),
			"cannot log out, because no route has the logout path %s: add it to this route",
			logout,
		)
	}
	for _, path := range []string{callback, logout} {
		f.addIf(
			strings.ContainsAny(path, "*{%"),
			"compares the path %s literally: callback and logout take no patterns or escapes",
			path,
		)
	}
	f.addIf(callback == logout, "cannot log out, because callback and logout are both %s: change one", logout)
	f.addIf(
		o.LoggedOut == logout || o.LoggedOut == callback,
		"shows no page after logout, because logged_out is its own path %s: name a public page",
		o.LoggedOut,
	)
	f.addIf(
		strings.HasPrefix(o.LoggedOut, "//"),
		"treats logged_out %s as a path: add https: for another host",
		o.LoggedOut,
	)
	f.addIf(
		o.Params["client_secret"] != "",
		"reveals params.client_secret to every browser: remove it, and replace the secret",
	)
	f.addIf(o.Params["scopes"] != "", "does not request params.scopes: use the option scopes")

	cognito := strings.HasPrefix(o.Issuer, "https://cognito-idp.")
	f.addIf(
		cognito && o.LoggedOut == "",
		"cannot log out of Amazon Cognito without logged_out: set it to a registered sign-out URL",
	)
	f.addIf(
		o.Scopes != nil && len(o.Scopes) == 0,
		"requests profile and email, because scopes is empty: write [openid] for neither",
	)
	for _, scope := range o.Scopes {
		f.addIf(strings.Contains(scope, ","), "requests %q as one scope: write a list", scope)
		f.addIf(
			scope == "offline_access" && (cognito || jwt.IsGoogle(o.Issuer)),
			"requests the scope offline_access, which this provider does not support: remove it",
		)
	}
	return f.warnings
}

// isMultiTenant recognizes the shared endpoints of Entra ID without discovery.
func isMultiTenant(issuer string) bool {
	return jwt.TenantIssuer(issuer, "") != issuer &&
		slices.ContainsFunc([]string{"/v2.0", ".microsoftonline.", ".windows.net/", jwt.TenantPlaceholder},
			func(part string) bool { return strings.Contains(issuer, part) })
}

func (f *findings) issuer(issuer string, tenants []string) {
	f.addIf(
		isMultiTenant(issuer) && len(tenants) == 0,
		"admits nobody, because the issuer is multi-tenant: list the allowed tenant IDs in tenants",
	)
	f.addIf(
		strings.Contains(issuer, "/.well-known/"),
		"admits nobody, because issuer is the URL of a document: remove /.well-known/ and what follows",
	)
	f.addIf(
		strings.Contains(issuer, "*") || strings.Count(issuer, "://") > 1,
		"compares the issuer with %q literally: for tokens of several issuers, use the policy auth",
		issuer,
	)
	f.literal("issuer", strings.ReplaceAll(issuer, jwt.TenantPlaceholder, ""))
}

// literal warns about placeholders in an option that is fixed. For resources, the chain reports {env.*}.
func (f *findings) literal(option string, values ...string) {
	for _, value := range values {
		for _, name := range policyinfo.Placeholder.FindAllString(value, -1) {
			variable, isEnv := strings.CutPrefix(name, "{env.")
			f.addIf(isEnv && f.site, "does not replace %s in %s: write {$%s in a Caddyfile", name, option, variable)
			f.addIf(!isEnv, "does not replace %s in %s: write a fixed value", name, option)
		}
	}
}

// patternLike matches what other gateways read as a wildcard, a regular expression, a comparison or a list. A comma
// beside = belongs to an LDAP name.
var patternLike = regexp.MustCompile(`\*|^[!^~<>\[]|\|\||&&| \| |^[^=]*,[^=]*$`)

func (f *findings) claims(plain map[string]string, other map[string]json.RawMessage) {
	for _, name := range slices.Sorted(maps.Keys(mergeClaims(plain, other))) {
		f.claimName("claims", name)
		if value, ok := plain[name]; ok {
			f.addIf(strings.TrimSpace(value) == "", "requires the claim %s to be empty: give it a value", name)
			f.addIf(
				patternLike.MatchString(value),
				"compares the claim %s with %q literally: write a list of exact values, or [%[2]q] if that is meant",
				name, value,
			)
			f.literal("claims."+name, value)
		}
		for _, value := range decodeValues(other[name]) {
			switch value := value.(type) {
			case string:
				f.literal("claims."+name, value)
			case json.Number:
				_, large := jwt.NormalizeNumbers(value).(string)
				f.addIf(
					large,
					"has the number %s in claims.%s, which JSON tools such as the console round: put it in quotes",
					value, name,
				)
			}
		}
	}
}

func (f *findings) claimName(option, name string) {
	f.addIf(strings.ContainsAny(name, "{[,*") || strings.HasPrefix(name, "$") || strings.HasPrefix(name, "http.auth."),
		"looks for a claim named %q in %s: write one name, such as sub or realm_access.roles", name, option)
}

func (f *findings) headers(headers map[string]string) {
	seen := map[string]bool{}
	custom := func(name string) bool { return strings.HasPrefix(strings.ToLower(name), "x-") }
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		claim, canonical := headers[name], http.CanonicalHeaderKey(name)
		f.claimName("headers", claim)
		f.addIf(
			custom(claim) && !custom(name),
			"sets the header %s from the claim %s: if they are swapped, write %[2]s: %[1]s", name, claim,
		)
		f.addIf(seen[canonical], "sets the header %s twice: remove one spelling", canonical)
		f.addIf(canonical == "Host", "cannot set Host from a claim: use another header")
		seen[canonical] = true
	}
}
