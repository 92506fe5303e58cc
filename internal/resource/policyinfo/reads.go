package policyinfo

import (
	"net/http"
	"slices"
	"strings"
)

// Parts is a set of the parts of a request that a condition or a policy can read.
type Parts uint16

// The parts of a request.
const (
	Method     Parts = 1 << iota
	Host             // with the scheme and the port
	Path             // also the parameters of the route's pattern
	Query            // also single parameters
	Headers          // also cookies
	Client           // the address and the certificate, which a client cannot choose freely
	Connection       // the protocol, the local address, and other details of the connection
	User             // the identity that authentication has established
	Route            // the names of the namespace, the route and the service
	Captures         // the groups of a regular expression, such as {re.1}
	Unknown          // something that is not recognized, which may depend on anything

	// URL has the parts that are the same for all requests with one method and URL.
	URL = Method | Host | Path | Query | Route
)

// Reads says which parts of a request a condition, or the options of a policy, read. The cache, the router, the
// exposure check and the lint rules decide by it, and never look at the text. Spellings that mean the same, such as
// {path} and {http.request.uri.path}, have equal Reads. All lists are sorted, and callers must not modify them.
type Reads struct {
	Parts Parts
	// Placeholders has the full names of the placeholders, such as http.request.uri.path.
	Placeholders []string
	// Params, QueryParams, Headers and Cookies have the names that placeholders and matchers read. Those of headers are
	// in canonical form.
	Params, QueryParams, Headers, Cookies []string
	// ComputedNames is true if a matcher gets the name of a header or query parameter from the request.
	ComputedNames bool
	// UnknownExpression is true if something other than a placeholder, such as a function, is [Unknown].
	UnknownExpression bool
	// SetsCaptures is true if a regular expression sets the placeholders {re.*} for later steps.
	SetsCaptures bool

	// Comparisons lists the strings that a condition compares its inputs with.
	Comparisons []Comparison
	// MentionsEscapes is true if a string of a condition has a percent sign, so that it is about the encoding itself.
	MentionsEscapes bool
	// Address is nil unless the whole condition is one test of the client's address.
	Address *AddressTest
}

// AddressTest is a condition such as !client_ip('10.0.0.0/8').
type AddressTest struct {
	Matcher string // client_ip or remote_ip
	Ranges  []string
	Negated bool
}

// Comparison is a string that a condition compares a part of the request with.
type Comparison struct {
	// Input is the full name of a placeholder, or the name of a matcher such as path.
	Input string
	// Parts is what the input reads.
	Parts Parts
	// Value is the string. A regular expression has a Comparison for each of its alternatives, with * in place of
	// whatever varies: ^/(a|b)/.+ has /a/* and /b/*.
	Value string
	// Whole is true if all of the input must equal the value, as with ==, != and in.
	Whole bool
}

// MayRead reports whether one of the parts may be read. An input that is not recognized may read any part.
func (r Reads) MayRead(parts Parts) bool { return r.Parts&(parts|Unknown) != 0 }

// IsKnownToRead reports whether one of the parts is known to be read.
func (r Reads) IsKnownToRead(parts Parts) bool { return r.Parts&parts != 0 }

// ReadsOnly reports whether nothing but the given parts is read.
func (r Reads) ReadsOnly(parts Parts) bool { return r.Parts&^parts == 0 }

// AddPlaceholder records that a placeholder is read. name is its full name.
func (r *Reads) AddPlaceholder(name string) {
	r.Parts |= PartsOf(name)
	r.Placeholders = insertSorted(r.Placeholders, name)
	if param, ok := ParamName(name); ok {
		r.Params = insertSorted(r.Params, param)
	} else if param, ok := strings.CutPrefix(name, QueryPrefix); ok {
		r.AddQueryParam(param)
	} else if header, ok := strings.CutPrefix(name, HeaderPrefix); ok {
		r.AddHeader(header)
	} else if cookie, ok := strings.CutPrefix(name, CookiePrefix); ok {
		r.Cookies = insertSorted(r.Cookies, cookie)
	}
}

// AddQueryParam records that a query parameter is read.
func (r *Reads) AddQueryParam(name string) { r.QueryParams = insertSorted(r.QueryParams, name) }

// AddHeader records that a header is read.
func (r *Reads) AddHeader(name string) {
	r.Headers = insertSorted(r.Headers, http.CanonicalHeaderKey(name))
}

// insertSorted adds a name to a sorted set.
func insertSorted(names []string, name string) []string {
	if i, found := slices.BinarySearch(names, name); !found {
		return slices.Insert(names, i, name)
	}
	return names
}

// ReadsOf returns what the placeholders in the options of a policy read. Options have no syntax tree, so a placeholder
// counts wherever it appears, and so does the name of a matcher such as path_regexp.
func ReadsOf(options string) (r Reads) {
	for _, written := range Placeholder.FindAllString(options, -1) {
		r.AddPlaceholder(FullName(written))
	}
	r.SetsCaptures = strings.Contains(options, "_regexp")
	return r
}
