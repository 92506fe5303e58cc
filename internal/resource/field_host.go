package resource

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/idna"
)

// MaxHost is the maximum length of a host name in a pattern, in bytes. DNS allows no longer ones.
const MaxHost = 255

// maxUnicodeHost limits the text that is converted to punycode, because the conversion takes quadratic time.
const maxUnicodeHost = 4 * MaxHost

// HostForm says how a [HostPattern] is compared with a host.
type HostForm uint8

// The forms of patterns.
const (
	// HostExact is a name, as in "example.com".
	HostExact HostForm = iota
	// HostSuffix is the end of a name, as in "*.example.com".
	HostSuffix
	// HostPrefix is the beginning of a name, as in "api.*".
	HostPrefix
	// HostInfix is a part of a name, as in "*shop*".
	HostInfix
	// HostAny is "*".
	HostAny
	// HostRegexp is a regular expression, as in "/^api[0-9]+\.example\.com$/".
	HostRegexp
)

// HostPattern is a parsed pattern for host names. Matching is case-insensitive.
type HostPattern struct {
	// Form says how Text is compared with a host.
	Form HostForm
	// Text is the pattern without its stars or slashes. It is lower-case ASCII unless Form is HostRegexp.
	Text string

	expr *regexp.Regexp
}

// ParseHostPattern parses a pattern. The error message continues a sentence that begins with the name of the field.
func ParseHostPattern(pattern string) (HostPattern, error) {
	if len(pattern) > 1 && pattern[0] == '/' && pattern[len(pattern)-1] == '/' {
		return parseHostRegexp(pattern[1 : len(pattern)-1])
	}

	if pattern == "" {
		return HostPattern{}, errors.New("must not be empty")
	}

	p := cutStars(pattern)
	if p.Form == HostAny {
		return p, nil
	}
	err := p.normalize()
	return p, err
}

// cutStars returns a pattern whose form follows from the stars at the ends of text. Its Text is not normalized yet.
func cutStars(text string) HostPattern {
	p := HostPattern{Form: HostExact, Text: strings.Trim(text, "*")}
	leadingStar := strings.HasPrefix(text, "*")
	trailingStar := strings.HasSuffix(text, "*")
	switch {
	case p.Text == "":
		p.Form = HostAny
	case leadingStar && trailingStar:
		p.Form = HostInfix
	case leadingStar:
		p.Form = HostSuffix
	case trailingStar:
		p.Form = HostPrefix
	}
	return p
}

// normalize validates p.Text, and converts it to the form in which it is compared with hosts.
func (p *HostPattern) normalize() error {
	if len(p.Text) <= maxUnicodeHost { // longer text is rejected below
		if err := p.convertToPunycode(); err != nil {
			return err
		}
	}
	switch {
	case len(p.Text) > MaxHost:
		return fmt.Errorf("must not be longer than %d bytes", MaxHost)
	case !httpguts.ValidHostHeader(p.Text):
		return errors.New(
			"must be a host name such as example.com, *.example.com, api.* or *shop*, or a regular expression between slashes",
		)
	}

	switch p.Form {
	case HostExact:
		p.Text = canonicalHostWithoutPort(p.Text)
	case HostSuffix:
		p.Text = strings.ToLower(strings.TrimRight(p.Text, "."))
	default:
		p.Text = strings.ToLower(p.Text)
	}

	switch {
	case p.Text == "":
		return errors.New("must be more than a dot")
	case p.Form == HostExact && strings.ContainsAny(p.Text, "[]"):
		return errors.New("may have brackets only around an IPv6 address, with nothing after them")
	}
	return nil
}

// idnaProfile converts Unicode host names as browsers do. It allows underscores, which internal hosts may have.
//
//nolint:gochecknoglobals // it never changes
var idnaProfile = idna.New(idna.MapForLookup(), idna.BidiRule(), idna.StrictDomainName(false))

// convertToPunycode converts labels that are not ASCII to punycode, as clients send them. Punycode encodes a label as a
// whole, so such a label cannot have a wildcard in it.
func (p *HostPattern) convertToPunycode() error {
	if isASCII(p.Text) {
		return nil
	}

	labels := strings.Split(p.Text, ".")
	leadingStar := p.Form == HostSuffix || p.Form == HostInfix
	trailingStar := p.Form == HostPrefix || p.Form == HostInfix
	if (leadingStar && !isASCII(labels[0])) || (trailingStar && !isASCII(labels[len(labels)-1])) {
		return errors.New("must have a dot or ASCII next to the *, since hosts are sent in punycode")
	}

	text, err := idnaProfile.ToASCII(p.Text)
	if err != nil || !utf8.ValidString(p.Text) {
		return errors.New("must be a host name that can be written in punycode")
	}
	p.Text = text
	return nil
}

func isASCII(s string) bool {
	for i := range len(s) {
		if s[i] >= 0x80 {
			return false
		}
	}
	return true
}

// parseHostRegexp parses the expression between the slashes. The cost of a match is bounded by the sizes of the program
// and of the host.
func parseHostRegexp(expr string) (HostPattern, error) {
	p := HostPattern{Form: HostRegexp, Text: expr}
	switch {
	case expr == "":
		return p, errors.New("must have a regular expression between the slashes")
	case !isASCII(expr):
		return p, errors.New("must have its regular expression in ASCII, since hosts are sent in punycode")
	}

	// The first compilation only enforces the size limits.
	_, err := compileBoundedRegexp(expr)
	if err == nil {
		p.expr, err = regexp.Compile("(?i:" + expr + ")")
	}
	if err != nil {
		if syntaxErr, ok := errors.AsType[*syntax.Error](err); ok {
			return p, fmt.Errorf("must be a regular expression between slashes: %s", syntaxErr.Code)
		}
		return p, fmt.Errorf("must be a regular expression between slashes, but %w", err)
	}
	return p, nil
}

// Match reports whether a host, in the form of [CanonicalHost], matches the pattern.
func (p HostPattern) Match(host string) bool {
	switch p.Form {
	case HostSuffix:
		return strings.HasSuffix(host, p.Text)
	case HostPrefix:
		return strings.HasPrefix(host, p.Text)
	case HostInfix:
		return strings.Contains(host, p.Text)
	case HostAny:
		return true
	case HostRegexp:
		return len(host) <= MaxHost && p.expr.MatchString(host)
	}
	return host == p.Text
}

// HasPort reports whether the pattern is a name with a port. Such a pattern matches nothing, because hosts are compared
// without their port.
func (p HostPattern) HasPort() bool {
	return p.Form == HostExact && strings.Contains(p.Text, ":") && CanonicalHost(p.Text) != p.Text
}

// CanonicalHost converts a Host header to the form that patterns are compared with: without a port, brackets and
// trailing dots, in lower case, and with IPv6 addresses in their shortest form.
func CanonicalHost(header string) string {
	host := header
	if host != "" && host[0] == '[' {
		if end := strings.IndexByte(host, ']'); end > 0 {
			host = host[:end+1]
		}
	} else if colon := strings.IndexByte(host, ':'); colon >= 0 && colon == strings.LastIndexByte(host, ':') {
		// A single colon starts the port. With several, the host is an IPv6 address without brackets.
		host = host[:colon]
	}
	return canonicalHostWithoutPort(host)
}

// NormalizeHostHeader returns a Host header with its host in canonical form, and its port unchanged. ok is false if the
// port is not a number, or if the host is malformed, because upstreams disagree on how to read such hosts. A valid host
// is empty, an IPv6 address in brackets, or labels of letters, digits, hyphens and underscores.
func NormalizeHostHeader(header string) (normal string, ok bool) {
	host := header
	port := ""
	// The last colon starts the port, unless it is inside brackets. port includes the colon.
	if colon := strings.LastIndexByte(header, ':'); colon > strings.LastIndexByte(header, ']') {
		host = header[:colon]
		port = header[colon:]
	}

	tooLong := len(host) > MaxHost+1 // a trailing dot does not count
	if tooLong || (len(port) > 1 && strings.Trim(port[1:], "0123456789") != "") {
		return "", false
	}

	if strings.HasPrefix(host, "[") {
		return normalizeIPv6Header(header, host, port)
	}

	canonical := strings.ToLower(strings.TrimSuffix(host, "."))
	if header != "" && !hasValidLabels(canonical) {
		return "", false
	}
	if canonical == host {
		return header, true
	}
	return canonical + port, true
}

// normalizeIPv6Header is [NormalizeHostHeader] for a header that consists of host, which begins with a bracket, and
// port. It does not allocate if the header is normal already.
func normalizeIPv6Header(header, host, port string) (normal string, ok bool) {
	inner, closed := strings.CutSuffix(host[len("["):], "]")
	addr, err := netip.ParseAddr(inner)
	if !closed || err != nil || !addr.Is6() {
		return "", false
	}

	shortestForm := addr.WithZone("").AppendTo(make([]byte, 0, 64))
	if string(shortestForm) == inner {
		return header, true
	}
	return "[" + string(shortestForm) + "]" + port, true
}

// hasValidLabels reports whether host is one or more non-empty labels of lower-case letters, digits, hyphens and
// underscores, separated by dots.
func hasValidLabels(host string) bool {
	previous := byte('.') // so that a leading dot is an empty label
	for _, c := range []byte(host) {
		emptyLabel := c == '.' && previous == '.'
		allowed := (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '.' || c == '-' || c == '_'
		if emptyLabel || !allowed {
			return false
		}
		previous = c
	}
	return previous != '.' // otherwise the last label is empty
}

// canonicalHostWithoutPort is [CanonicalHost] for a host without a port.
func canonicalHostWithoutPort(host string) string {
	if strings.IndexByte(host, ':') >= 0 {
		text := host
		if text[0] == '[' && text[len(text)-1] == ']' {
			text = text[1 : len(text)-1]
		}
		if addr, err := netip.ParseAddr(text); err == nil {
			return addr.WithZone("").String()
		}
	}
	return strings.ToLower(strings.TrimRight(host, "."))
}

// NoMatchReason explains why the pattern can match no host, in words that follow the pattern in a sentence. It returns
// "" if the pattern is fine.
func (p HostPattern) NoMatchReason() string {
	if p.Form == HostRegexp || p.Form == HostAny {
		return ""
	}

	colon := strings.IndexByte(p.Text, ':')
	switch {
	case p.HasPort(), colon >= 0 && strings.Trim(p.Text[:colon], "0123456789abcdef[") != "":
		// In the second case, the text before the colon cannot be part of an IPv6 address.
		return "matches nothing, because hosts are compared without their port"
	case strings.HasPrefix(p.Text, ".") && p.Form == HostExact:
		return "matches nothing, because no host begins with a dot; did you mean *" + p.Text + "?"
	case strings.Contains(p.Text, "*"):
		return "matches nothing, because * is a wildcard only at the start or end; use a regular expression between slashes"
	case strings.Contains(p.Text, ","):
		return "matches nothing, because no host has a comma; each pattern is an element of the list"
	}
	return ""
}
