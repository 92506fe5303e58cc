package lint

import (
	"net/url"
	"slices"
	"strings"
)

// AnyAudience is the audience with which a jwt step accepts tokens, whatever application they were issued for.
const AnyAudience = "any"

// clientClaims are the claims in which providers name the application that a token was issued for.
var clientClaims = []string{"aud", "azp", "client_id", "appid", "cid"}

// publicIssuers let anyone register an application and get tokens for it, as Google and multi-tenant Entra ID do.
var publicIssuers = []string{
	"https://access.line.me",
	"https://api.botframework.com",
	"https://api.login.yahoo.com",
	"https://appleid.apple.com",
	"https://gitlab.com",
	"https://id.twitch.tv/oauth2",
	"https://login.microsoftonline.com/9188040d-6c67-4c5b-b112-36a304b66dad/v2.0", // personal Microsoft accounts
	"https://login.salesforce.com",
	"https://slack.com",
	"https://token.actions.githubusercontent.com",
	"https://www.facebook.com",
	"https://www.linkedin.com/oauth",
}

// publicKeyHosts publish keys that sign the tokens of all their customers.
var publicKeyHosts = []string{
	"api.login.yahoo.com", "appleid.apple.com", "gitlab.com", "id.twitch.tv", "login.botframework.com",
	"login.microsoftonline.com", "login.salesforce.com", "login.windows.net", "slack.com",
	"token.actions.githubusercontent.com", "www.facebook.com", "www.googleapis.com", "www.linkedin.com",
}

// checkAudience reports a step that accepts tokens which were issued for other applications, and audiences that do not
// mean what they appear to.
func (fs *Findings) checkAudience(j JWT) {
	for _, audience := range j.Audience {
		fs.addIf(looksLikeList(audience) || strings.Contains(audience, " "), literalValue, "audience",
			"compares the audience with %q literally: for several audiences, write a list", audience)
	}

	switch {
	case j.Resource != "": // it is the default audience
	case isExplicitlyEmpty(j.Audience):
		fs.Add(OpenGuard, "audience",
			"accepts any audience, because audience is an empty list: add entries, or write audience: any")
	case j.Audience == nil && j.FetchesKeys && !slices.ContainsFunc(clientClaims, j.requiresClaim):
		rule := Defect
		if j.servesStrangers() && !j.requiresAnyClaim() {
			rule = OpenGuard
		}
		fs.Add(rule, "audience",
			"accepts tokens that were issued for other applications: set audience to the aud of your API's tokens, "+
				"or require the claim azp or client_id (to accept them all, set audience to any)")
	}
}

// servesStrangers reports whether it is known that anyone can get a token which the step's issuer and keys accept.
func (j JWT) servesStrangers() bool {
	if j.Issuer != "" {
		return j.Google || j.MultiTenant || slices.Contains(publicIssuers, strings.TrimSuffix(j.Issuer, "/"))
	}

	keys, err := url.Parse(j.JWKS)
	if err != nil || !slices.Contains(publicKeyHosts, keys.Hostname()) {
		return false
	}
	// Google also publishes the keys of single service accounts. Those of Firebase sign for all projects.
	isOfOneAccount := strings.HasSuffix(keys.Path, ".iam.gserviceaccount.com") ||
		strings.HasSuffix(keys.Path, "@appspot.gserviceaccount.com") ||
		strings.HasSuffix(keys.Path, "@developer.gserviceaccount.com")
	return !isOfOneAccount
}

func (t Tokens) requiresAnyClaim() bool { return len(t.Claims)+len(t.ClaimValues) > 0 }

func (t Tokens) requiresClaim(name string) bool {
	_, isString := t.Claims[name]
	_, isOther := t.ClaimValues[name]
	return isString || isOther
}
