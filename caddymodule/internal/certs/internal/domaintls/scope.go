package domaintls

import (
	"net/netip"
	"regexp"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"
)

// RateLimited is the ACME problem type for an exceeded rate limit.
const RateLimited = "urn:ietf:params:acme:error:rateLimited"

// allNamesScope is the key under which a failure that affects all names is recorded, such as a rate limit on the ACME
// account.
const allNamesScope = "*"

// BackoffScopes returns the groups of names that an issuer's rejection of name may apply to. From narrowest to widest,
// they are the name itself, its registered domain (written *.example.com), and all names.
func BackoffScopes(name string) []string {
	if registered := registeredDomain(name); registered != "" {
		return []string{name, "*." + registered, allNamesScope}
	}
	return []string{name, allNamesScope}
}

// isGroupScope reports whether text denotes a group of names ("*" or "*.example.com") rather than a single name.
func isGroupScope(text string) bool { return strings.HasPrefix(text, "*") }

// registeredDomain returns the eTLD+1 of name: example.co.uk for a.b.example.co.uk. It returns "" if there is none,
// as for IP addresses.
func registeredDomain(name string) string {
	if _, err := netip.ParseAddr(name); err == nil {
		return ""
	}
	registered, err := publicsuffix.EffectiveTLDPlusOne(name)
	if err != nil {
		return ""
	}
	return registered
}

// ScopeOf determines which of the [BackoffScopes] of name an ACME problem applies to. Only rate limits can apply to
// more than one name. ACME has no field for the scope, so it is inferred from the wording of Let's Encrypt's messages.
// An unrecognized rate limit is assumed to apply to the registered domain.
func ScopeOf(name, problemType, problem string) string {
	if problemType != RateLimited {
		return name
	}

	scopes := BackoffScopes(name)
	isRegisteredDomain := scopes[1] == "*."+name
	text := strings.ToLower(problem)
	switch {
	case strings.Contains(text, "from this "): // the limit is per account, IP address or subnet
		return allNamesScope
	case strings.Contains(text, "exact set"), strings.Contains(text, "failed authorizations"):
		return name
	case !isRegisteredDomain && mentions(text, name): // mentioning a registered domain says nothing about the scope
		return name
	}
	return scopes[len(scopes)-2] // the registered domain, or name if it has none
}

// mentions reports whether text contains name as a whole name, not as part of another.
func mentions(text, name string) bool {
	isSeparator := func(r rune) bool {
		return r != '.' && r != '-' && (r < '0' || r > '9') && (r < 'a' || r > 'z')
	}
	for word := range strings.FieldsFuncSeq(text, isSeparator) {
		if strings.Trim(word, ".") == name {
			return true
		}
	}
	return false
}

var retryAfterPattern = regexp.MustCompile(`(?i)\bretry after (\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)(?: ?UTC|Z)`)

// ParseRetryAfter parses the "retry after <time>" phrase in an ACME error message. It returns the zero time if there is
// none.
func ParseRetryAfter(problem string) time.Time {
	match := retryAfterPattern.FindStringSubmatch(problem)
	if match == nil {
		return time.Time{}
	}
	at, err := time.Parse(time.DateTime, match[1]+" "+match[2])
	if err != nil {
		return time.Time{}
	}
	return at
}
