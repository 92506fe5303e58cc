package auth

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// The values of the option token_headers.
const (
	accessTokenName = "access"
	idTokenName     = "id"
)

// paramResource names the API that an access token is for (RFC 8707).
const paramResource = "resource"

// tokenDemand says which tokens a step forwards. It is stored in pending logins, so its field names must not change.
type tokenDemand struct {
	ID       bool   `json:",omitempty"`
	Access   bool   `json:",omitempty"`
	Resource string `json:",omitempty"` // of the access token; "" accepts any
}

// provisionTokenHeaders validates TokenHeaders, and derives o.tokens from it.
func (o *OIDC) provisionTokenHeaders() error {
	taken := map[string]bool{}
	for name := range o.Headers {
		taken[http.CanonicalHeaderKey(name)] = true
	}

	for _, name := range slices.Sorted(maps.Keys(o.TokenHeaders)) {
		canonical := http.CanonicalHeaderKey(name)
		if request.CheckGlobalHeader(name, "token") != nil || canonical == "Host" || canonical == "Cookie" {
			return fmt.Errorf("token_headers: %q cannot carry a token: name a header such as Authorization", name)
		}
		if taken[canonical] {
			return fmt.Errorf("token_headers: %s is set twice: keep one entry in headers and token_headers", name)
		}
		taken[canonical] = true

		switch token := o.TokenHeaders[name]; token {
		case idTokenName:
			o.tokens.ID = true
		case accessTokenName:
			o.tokens.Access = true
			o.tokens.Resource = o.Params[paramResource]
		default:
			return fmt.Errorf("token_headers: %s must be access or id, not %q", name, token)
		}
	}
	return nil
}

// setTokenHeaders replaces the headers of TokenHeaders with the tokens of a session.
func (o *OIDC) setTokenHeaders(r *http.Request, s *session) {
	for name, tokenName := range o.TokenHeaders {
		token := s.IDToken
		if tokenName == accessTokenName {
			token = s.Access
		}
		request.StateOf(r).AddSessionToken(token)

		if http.CanonicalHeaderKey(name) == authorization {
			token = "Bearer " + token
		}
		r.Header.Set(name, token)
	}
}

// isMetBy reports whether a session has the tokens. If not, a renewal gets them.
func (d tokenDemand) isMetBy(s *session) bool {
	if d.Access && s.Access == "" {
		return false
	}
	if d.Resource != "" && d.Resource != s.Resource {
		return false
	}

	// An ID token may expire before its session. That cannot be helped if renewals bring no new one.
	if d.ID && !s.Outdated {
		claims, _ := s.tokenClaims() // without claims, it counts as expired
		expiry, _ := expiryOf(claims)
		return time.Now().Before(expiry)
	}
	return true
}

// including adds what other steps have demanded of a session, so that any step can renew it.
func (d tokenDemand) including(s *session) tokenDemand {
	d.Access = d.Access || s.Access != ""
	d.Resource = cmp.Or(d.Resource, s.Resource)
	return d
}

// keepAccessToken stores an access token only on demand, because room in cookies is scarce.
func (s *session) keepAccessToken(token string, demand tokenDemand) {
	if demand.Access {
		s.Access = token
		s.Resource = demand.Resource
	}
}
