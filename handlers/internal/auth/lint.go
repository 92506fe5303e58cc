package auth

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Lint implements [policy.Linter].
func (j *JWT) Lint(where policy.LintContext) []string { return j.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (j *JWT) Findings(where policy.LintContext) lint.Findings {
	step := lint.JWT{
		Tokens: withIssuer(j.Issuer, lint.Tokens{
			Tenants: j.Tenants, Scopes: j.Scopes, Headers: j.Headers,
			Claims: stringClaims(j.Claims), ClaimValues: decodeClaims(j.Claims), Place: placeOf(j.env, where),
		}),
		Audience: j.Audience, Resource: j.Resource, JWKS: j.JWKS, Key: j.Key, Cookie: j.Cookie,
		KeyQuery: j.KeyQuery, FetchesKeys: j.fetchesKeys(),
	}
	if p, _ := newProtectedResource(j); p != nil { // Provision reports the error
		step.MetadataPath = p.path
	}
	return step.Findings()
}

// Lint implements [policy.Linter].
func (o *OIDC) Lint(where policy.LintContext) []string { return o.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (o *OIDC) Findings(where policy.LintContext) lint.Findings {
	enforcesMaxAge := o.Params[paramMaxAge] != "" && !slices.Contains(o.Hints, paramMaxAge)
	return lint.OIDC{
		Tokens: withIssuer(o.Issuer, lint.Tokens{
			Tenants: o.Tenants, Scopes: o.Scopes, Headers: o.Headers,
			Claims: stringClaims(o.Claims), ClaimValues: decodeClaims(o.Claims), Place: placeOf(o.env, where),
		}),
		ClientID: o.ClientID, LoggedOut: o.LoggedOut, Params: o.Params,
		MalformedMaxAge: enforcesMaxAge && assuranceOf(o.Params, nil).MaxAge == nil,
		WantsLogout:     o.Logout != "" || o.LoggedOut != "",
		Callback:        cmp.Or(o.Callback, defaultCallback), Logout: cmp.Or(o.Logout, defaultLogout),
	}.Findings()
}

// Findings returns the warnings about the options.
func (a *authenticate) Findings(where policy.LintContext) lint.Findings {
	step := lint.Authenticate{
		Plans:       a.Plans,
		Headers:     a.Headers,
		Place:       placeOf(a.env, where),
		Claims:      stringClaims(a.Claims),
		ClaimValues: decodeClaims(a.Claims),
	}
	return step.Findings()
}

// withIssuer returns t with the fields that describe an issuer filled in. Package lint cannot ask package jwt, which
// dgate-cli does not link.
func withIssuer(issuer string, t lint.Tokens) lint.Tokens {
	t.Issuer = issuer
	t.FixedIssuer = strings.ReplaceAll(issuer, jwt.TenantPlaceholder, "")
	t.Google = jwt.IsGoogle(issuer)
	t.MultiTenant = jwt.IsMultiTenant(issuer)
	return t
}

// placeOf tells package lint where a step is configured. A handler without env belongs to a site.
func placeOf(env *policy.Env, where policy.LintContext) lint.Place {
	return lint.Place{Site: env == nil || env.Site, HasRouteForPath: where.Routed}
}

// decodeClaims returns the values of the required claims that [stringClaims] omits, for package lint. Of the numbers,
// it keeps only those that are too large for a float64 to hold exactly.
func decodeClaims(claims map[string]json.RawMessage) map[string][]any {
	decoded := make(map[string][]any, len(claims))
	for name, data := range claims {
		if _, isString := claimString(data); isString {
			continue
		}

		decoded[name] = slices.DeleteFunc(decodeValues(data), func(value any) bool {
			number, isNumber := value.(json.Number)
			if !isNumber {
				return false
			}
			_, losesPrecision := jwt.NormalizeNumbers(number).(string)
			return !losesPrecision
		})
	}
	return decoded
}
