package resource

import (
	"encoding/json"
	"net/textproto"
	"slices"
	"strings"
)

// maxIdentityHeadersSize bounds the JSON of the field `identityHeaders`, in bytes.
const maxIdentityHeadersSize = 8 << 10

// IdentityHeadersOf returns the identity headers of a valid service by their canonical names, or nil. s may be nil.
func IdentityHeadersOf(s *Service) map[string]string {
	if s == nil || s.IdentityHeaders == nil {
		return nil
	}
	var written map[string]string
	_ = json.Unmarshal(s.IdentityHeaders, &written) // Validate has checked it
	headers := make(map[string]string, len(written))
	for name, field := range written {
		headers[textproto.CanonicalMIMEHeaderKey(name)] = field
	}
	return headers
}

// checkIdentityHeaders validates `identityHeaders`.
func (s *Service) checkIdentityHeaders() []error {
	const at = "identityHeaders"
	if errs := checkOptionalJSON(at, &s.IdentityHeaders, maxIdentityHeadersSize); errs != nil ||
		s.IdentityHeaders == nil {
		return errs
	}
	var members map[string]any
	if json.Unmarshal(s.IdentityHeaders, &members) != nil {
		return one(at, `must be an object such as {"X-User": "sub"}`)
	}
	if len(members) == 0 {
		s.IdentityHeaders = nil
	}
	errs := identityHeadersShape().check(at, members)
	setBy := map[string]string{}
	if c := CredentialOf(s); c.Secret != "" {
		setBy[c.HeaderName()] = "credential"
	}
	for _, name := range sorted(members) {
		header, field := textproto.CanonicalMIMEHeaderKey(name), at+selector(name)
		if other := setBy[header]; other != "" {
			errs = append(errs, one(field, "is also set by %s: remove one", other)...)
		}
		claim, _ := members[name].(string)
		if isCustomHeader(claim) && !isCustomHeader(name) {
			errs = append(errs, one(field, "has the header and the claim swapped: write %s: %s", claim, name)...)
		}
		setBy[header] = field
	}
	return errs
}

func isCustomHeader(name string) bool { return strings.HasPrefix(strings.ToLower(name), "x-") }

func identityHeadersShape() shape { return byName(identityHeader, text(identityField)) }

func identityHeader(name string) string {
	canonical := textproto.CanonicalMIMEHeaderKey(name)
	switch {
	case token(name) != "":
		return token(name)
	case strings.ContainsAny(name, "_."):
		return "must use hyphens: many servers cannot tell X_User or X.User from a client's X-User"
	case credentialHeader(name) != "",
		strings.HasPrefix(canonical, "X-Dgate-"),
		slices.Contains(takenHeaders, canonical):
		return "is a header that HTTP or the gateway uses: choose another, such as X-User"
	}
	return ""
}

// takenHeaders carry the credentials of clients, or are set by the proxy.
var takenHeaders = []string{
	"Authorization", "Proxy-Authorization", "Cookie", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto",
}

func identityField(name string) string {
	expression := strings.ContainsAny(name, "{[,*$") || strings.HasPrefix(name, "http.auth.")
	if expression || slices.Contains(strings.Split(name, "."), "") {
		return "must be the name of a claim, such as sub or realm_access.roles, or consumer, plan, tags or key"
	}
	return ""
}
