package resource

import (
	"encoding/json"
	"net/textproto"
	"slices"
	"strings"
)

// maxIdentityHeadersSize bounds the JSON of the field `identityHeaders`, in bytes.
const maxIdentityHeadersSize = 8 << 10

// IdentityHeader is an entry of a service's identityHeaders.
type IdentityHeader struct {
	Claim string `json:"claim"`
	// Join separates the items of a list. It is "" if the entry is only the name of the claim.
	Join string `json:"join"`
}

// IdentityHeadersOf returns the identity headers of a valid service by their canonical names, or nil. s may be nil.
func IdentityHeadersOf(s *Service) map[string]IdentityHeader {
	if s == nil || s.IdentityHeaders == nil {
		return nil
	}
	var written map[string]json.RawMessage
	_ = json.Unmarshal(s.IdentityHeaders, &written) // Validate has checked it, and its entries

	headers := make(map[string]IdentityHeader, len(written))
	for name, data := range written {
		var entry IdentityHeader
		// An entry is either the name of a claim, or an object.
		if json.Unmarshal(data, &entry.Claim) != nil {
			_ = json.Unmarshal(data, &entry)
		}
		headers[textproto.CanonicalMIMEHeaderKey(name)] = entry
	}
	return headers
}

// checkIdentityHeaders validates and normalizes `identityHeaders`.
func (s *Service) checkIdentityHeaders() []error {
	const at = "identityHeaders"
	errs := normalizeOptionalJSON(at, &s.IdentityHeaders, maxIdentityHeadersSize)
	if errs != nil || s.IdentityHeaders == nil {
		return errs
	}

	var members map[string]any
	if json.Unmarshal(s.IdentityHeaders, &members) != nil {
		return errorListAt(at, `must be an object such as {"X-User": "sub"}`)
	}
	if len(members) == 0 {
		s.IdentityHeaders = nil
	}

	return append(identityHeadersShape().check(at, members), s.checkIdentityHeaderNames(at, members)...)
}

// checkIdentityHeaderNames rejects a header that is set twice, and an entry whose header and claim seem to be swapped.
// members are the entries of the field at.
func (s *Service) checkIdentityHeaderNames(at string, members map[string]any) (errs []error) {
	fieldByHeader := map[string]string{} // for each header, the field that sets it
	if c := CredentialOf(s); c.Secret != "" {
		fieldByHeader[c.HeaderName()] = "credential"
	}
	for _, name := range sortedKeys(members) {
		header := textproto.CanonicalMIMEHeaderKey(name)
		field := at + memberSelector(name)
		if other := fieldByHeader[header]; other != "" {
			errs = append(errs, errorListAt(field, "is also set by %s: remove one", other)...)
		}

		claim, _ := members[name].(string)
		if hasXPrefix(claim) && !hasXPrefix(name) {
			swapped := errorListAt(field, "has the header and the claim swapped: write %s: %s", claim, name)
			errs = append(errs, swapped...)
		}
		fieldByHeader[header] = field
	}
	return errs
}

func hasXPrefix(name string) bool { return strings.HasPrefix(strings.ToLower(name), "x-") }

// identityHeadersShape returns the shape of `identityHeaders`, whose entries are a claim's name or {claim, join}.
func identityHeadersShape() shape {
	claim := stringShape(claimNameProblem)
	claimWithJoin := objectShape(map[string]shape{"claim": claim, "join": stringShape(separatorProblem)})
	claimWithJoin.schema["type"] = []string{"string", "object"}
	claimWithJoin.schema["required"] = []string{"claim", "join"}

	return mapShape(identityHeaderProblem, shape{schema: claimWithJoin.schema, check: func(at string, v any) []error {
		members, isObject := v.(map[string]any)
		if !isObject {
			return claim.check(at, v)
		}
		errs := claimWithJoin.check(at, v)
		if errs == nil && len(members) < 2 {
			return errorListAt(at, `needs both claim and join, as in {"claim": "groups", "join": ","}`)
		}
		return errs
	}})
}

// separatorProblem validates the member join. It allows only one character, and a space after it, because the ends of
// two items could form a longer separator.
func separatorProblem(join string) string {
	if join == " " {
		return ""
	}
	if char := strings.TrimSuffix(join, " "); len(char) != 1 || char[0] <= ' ' || char[0] > '~' {
		return `must be one ASCII character such as "," or "|", which a space may follow`
	}
	return ""
}

// identityHeaderProblem returns what is wrong with the name of an identity header, or "".
func identityHeaderProblem(name string) string {
	canonical := textproto.CanonicalMIMEHeaderKey(name)
	switch {
	case httpTokenProblem(name) != "":
		return httpTokenProblem(name)
	case strings.ContainsAny(name, "_."):
		return "must use hyphens: many servers cannot tell X_User or X.User from a client's X-User"
	case credentialHeaderProblem(name) != "",
		strings.HasPrefix(canonical, "X-Dgate-"),
		slices.Contains(reservedHeaders, canonical):
		return "is a header that HTTP or the gateway uses: choose another, such as X-User"
	}
	return ""
}

// reservedHeaders carry the credentials of clients, or are set by the proxy.
var reservedHeaders = []string{
	"Authorization", "Proxy-Authorization", "Cookie", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto",
}

// claimNameProblem rejects a name that looks like an expression or a placeholder, or that has an empty segment.
func claimNameProblem(name string) string {
	isExpression := strings.ContainsAny(name, "{[,*$") || strings.HasPrefix(name, "http.auth.")
	if isExpression || slices.Contains(strings.Split(name, "."), "") {
		return "must be the name of a claim, such as sub or realm_access.roles, or consumer, plan, tags or key"
	}
	return ""
}
