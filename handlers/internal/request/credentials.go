package request

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Credentials are the headers and query parameters from which the steps of a chain read credentials.
type Credentials struct{ Headers, Params []string }

var (
	// credentialSuffixes end the names of headers and query parameters such as X-Goog-Api-Key, Cf-Access-Jwt-Assertion
	// and access_token. harmlessSuffixes are the exceptions.
	credentialSuffixes = []string{
		"authorization", "auth", "key", "token", "jwt", "assertion", "oidc-data", "secret", "password",
	}
	harmlessSuffixes = []string{"idempotency-key", "cache-key", "pagetoken", "page_token"}

	// accountSuffixes end the names of the headers that select one of the accounts to which a key has access.
	accountSuffixes = []string{
		"openai-organization", "openai-project", "anthropic-workspace-id", "anthropic-user-profile-id",
	}
)

// isCredentialName reports whether a name is one of known, or ends like that of a credential or an account.
func isCredentialName(name string, known []string) bool {
	isKnown := slices.ContainsFunc(known, func(other string) bool { return strings.EqualFold(name, other) })
	if isKnown || hasAnySuffix(name, accountSuffixes) {
		return true
	}
	return hasAnySuffix(name, credentialSuffixes) && !hasAnySuffix(name, harmlessSuffixes)
}

// hasAnySuffix reports whether a name ends with one of the lower-case suffixes, ignoring case.
func hasAnySuffix(name string, suffixes []string) bool {
	return slices.ContainsFunc(suffixes, func(suffix string) bool {
		return len(name) >= len(suffix) && strings.EqualFold(name[len(name)-len(suffix):], suffix)
	})
}

// WithholdCredentials removes the client's credentials from a request that is about to be proxied to the provider of a
// language model. Values that steps and hooks have set stay. If neither the chosen service nor the route's service has
// a credential, clients bring their own keys for the provider, so only their credentials for the gateway are removed.
//
// user is the ID of the authenticated user, or "". The header and the URL of r are replaced with copies.
func (e *Extra) WithholdCredentials(r *http.Request, user string) {
	// targetService is nil for a request that a cache has detached from its client. RouteService may be nil if a script
	// chooses the URL.
	service := cmp.Or(StateOf(r).EnsureExtra().targetService, e.RouteService, new(resource.Service))
	filter := credentialFilter{
		byName:  service.Credential != nil || (e.RouteService != nil && e.RouteService.Credential != nil),
		secrets: e.gatewayCredentials(StateOf(r), user),
	}

	r.Header = r.Header.Clone()
	StateOf(r).WithholdSessionTokens(r.Header)
	e.withholdCookies(r.Header, service)
	e.withholdHeaders(r, filter)
	if e.ClientQuery != "" {
		r.URL = new(*r.URL)
		r.URL.RawQuery = e.withholdParams(r.URL.RawQuery, filter)
	}
}

// credentialFilter recognizes the headers and query parameters that must not reach a provider.
type credentialFilter struct {
	byName  bool     // whether anything with the name of a credential matches
	secrets []string // any value that contains one of these matches
}

// matches reports whether a header or parameter must be withheld. knownNames are those from which steps read
// credentials.
func (f credentialFilter) matches(name, value string, knownNames []string) bool {
	if f.byName && isCredentialName(name, knownNames) {
		return true
	}
	return slices.ContainsFunc(f.secrets, func(secret string) bool { return strings.Contains(value, secret) })
}

// withholdHeaders removes from r the client's headers that match filter.
func (e *Extra) withholdHeaders(r *http.Request, filter credentialFilter) {
	for name, clientValues := range e.ClientHeader {
		value := r.Header.Get(name)
		// A header stays if a step has replaced the client's value.
		if !slices.Contains(clientValues, value) || !filter.matches(name, value, e.Credentials.Headers) {
			continue
		}

		// A header that selects an account also stays if a script has set it, even to the value that the client sent.
		chosenByScript := hasAnySuffix(name, accountSuffixes) && StateOf(r).Script.HasSetHeader(name, value)
		if !chosenByScript {
			r.Header.Del(name)
		}
	}
}

// withholdParams returns rawQuery without the client's parameters that match filter.
func (e *Extra) withholdParams(rawQuery string, filter credentialFilter) string {
	clientParams, _ := url.ParseQuery(e.ClientQuery) // a malformed pair has no usable key
	pairs := slices.DeleteFunc(strings.Split(rawQuery, "&"), func(pair string) bool {
		name, value, _ := strings.Cut(pair, "=")
		name, _ = url.QueryUnescape(name)
		value, _ = url.QueryUnescape(value)
		// A parameter counts as the client's if it has the client's value, or if the client has repeated it.
		isFromClient := clientParams.Get(name) == value || len(clientParams[name]) > 1
		return isFromClient && filter.matches(name, value, e.Credentials.Params)
	})
	return strings.Join(pairs, "&")
}

// gatewayCredentials returns the secrets with which the client has authenticated to the gateway: the keys and tokens
// that steps have removed, and the JWT or the encoded password in the Authorization header.
func (e *Extra) gatewayCredentials(s *State, user string) (all []string) {
	for _, removed := range s.removedCredentials() {
		all = append(all, removed.value)
	}

	_, token, _ := strings.Cut(e.ClientHeader.Get("Authorization"), " ")
	token = strings.TrimSpace(token)
	basicUser, _, _ := (&http.Request{Header: e.ClientHeader}).BasicAuth()
	looksLikeJWT := strings.HasPrefix(token, "e") && strings.Count(token, ".") >= 2 // base64 of a JSON object
	byPassword := user != "" && basicUser == user
	byToken := looksLikeJWT && (user != "" || s.verifiedHash != 0) // a step has verified some credential
	if byPassword || byToken {
		all = append(all, token)
	}
	return all
}

// withholdCookies removes from h the cookies that the client has sent, except the sticky cookie of the service's load
// balancer. Cookies that steps have added stay.
func (e *Extra) withholdCookies(h http.Header, service *resource.Service) {
	if e.ClientHeader["Cookie"] == nil {
		return
	}

	pairs := func(h http.Header) []string { return strings.Split(strings.Join(h["Cookie"], ";"), ";") }

	stickyName := service.StickyCookie()
	withheld := map[string]bool{"": true} // by name=value; empty pairs are dropped too
	for _, pair := range pairs(e.ClientHeader) {
		pair = strings.TrimSpace(pair)
		name, _, _ := strings.Cut(pair, "=")
		isSticky := stickyName != "" && name == stickyName
		withheld[pair] = !isSticky
	}

	remaining := slices.DeleteFunc(pairs(h), func(pair string) bool { return withheld[strings.TrimSpace(pair)] })
	h.Del("Cookie")
	if len(remaining) > 0 {
		h.Set("Cookie", strings.TrimSpace(strings.Join(remaining, ";")))
	}
}

// AddRemovedCredential records a credential that a step has taken out of the request, for later steps that look in the
// same locations.
func (s *State) AddRemovedCredential(locations, value string) {
	optional := s.ensureOptional()
	earlier := slices.Clip(optional.removedCredentials) // a copy of the state may share the array
	optional.removedCredentials = append(earlier, removedCredential{locations: locations, value: value})
}

// RemovedCredential returns the last credential that a step has taken out of some locations, or "".
func (s *State) RemovedCredential(locations string) string {
	for _, removed := range slices.Backward(s.removedCredentials()) {
		if removed.locations == locations {
			return removed.value
		}
	}
	return ""
}

// TakeRemovedCredentials replaces the removed credentials with those of copied, the state of a copy of the request.
func (s *State) TakeRemovedCredentials(copied *State) {
	if removed := copied.removedCredentials(); removed != nil {
		s.ensureOptional().removedCredentials = removed
	}
}

func (s *State) removedCredentials() []removedCredential {
	if s.optional == nil {
		return nil
	}
	return s.optional.removedCredentials
}

// SetRemovedLogin records the credentials that a basic-auth step has taken out of the request, for later such steps.
func (s *State) SetRemovedLogin(login *PasswordLogin) { s.ensureOptional().removedLogin = login }

// RemovedLogin returns the credentials of [State.SetRemovedLogin], or nil.
func (s *State) RemovedLogin() *PasswordLogin {
	if s.optional == nil {
		return nil
	}
	return s.optional.removedLogin
}
