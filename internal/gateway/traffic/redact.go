package traffic

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

// hidden replaces the parts of a reason that must not be shown.
const hidden = "…"

// minSecretLen is the length from which a value of the request is looked for in a reason. Shorter ones match by chance.
const minSecretLen = 4

// maxScanned bounds the part of a reason that is redacted. The rest is dropped.
const maxScanned = 2 << 10

var (
	quoted   = regexp.MustCompile(`"(?:[^"\\]|\\.)*(?:"|\\?$)|\B'.*?(?:'\B|$)`)
	urlQuery = regexp.MustCompile(`\?[^\s"]+`)
	userInfo = regexp.MustCompile(`://[^\s/]*@`)

	// fieldPattern matches each field that a reason of the policy validate names.
	fieldPattern = regexp.MustCompile(
		`\b(body|query|headers|cookies)((?:\.[\w$-]+|\[\d+\]|\["(?:[^"\\]|\\.)*"\])*)(\.[\w$-]+|\[\d+\]|\["(?:[^"\\]|\\.)*"\])( is required)?`,
	)
)

// Redact removes from an error message what may come from a request or a response: quoted strings other than URLs, the
// queries and user information of URLs, the values in the query and the Authorization header of the request, and the
// names of invalid fields. query and header are those of the request, and may be empty.
func Redact(reason, query string, header http.Header) string {
	if len(reason) > maxScanned {
		reason = reason[:strings.LastIndexByte(reason[:maxScanned], ' ')+1] + hidden
	}

	if isValidationFailure(reason) {
		reason = fieldPattern.ReplaceAllStringFunc(reason, hideField)
	}

	// Each regular expression runs only if it can match, because it is much slower than the test.
	if strings.IndexByte(reason, '"') >= 0 || strings.IndexByte(reason, '\'') >= 0 {
		reason = quoted.ReplaceAllStringFunc(reason, hideQuoted)
	}
	if strings.IndexByte(reason, '?') >= 0 {
		reason = urlQuery.ReplaceAllLiteralString(reason, "?"+hidden)
	}
	if strings.IndexByte(reason, '@') >= 0 {
		reason = userInfo.ReplaceAllLiteralString(reason, "://")
	}

	if reason == "" {
		return reason
	}
	return hideRequestValues(reason, query, header)
}

// hideRequestValues hides the values of a request's query and Authorization header, wherever they occur in reason.
func hideRequestValues(reason, query string, header http.Header) string {
	for pair := range strings.SplitSeq(query, "&") {
		value := afterFirst(pair, '=')
		reason = hide(reason, value)
		if strings.ContainsAny(value, "%+") {
			decoded, _ := url.QueryUnescape(value) // empty if it is invalid
			reason = hide(reason, decoded)
		}
	}

	for _, value := range header["Authorization"] {
		reason = hide(reason, afterFirst(value, ' ')) // without the scheme, such as Bearer
	}
	return reason
}

// afterFirst returns what follows the first separator in s, or all of s if it has none.
func afterFirst(s string, separator byte) string { return s[strings.IndexByte(s, separator)+1:] }

// hideQuoted hides the content of a quoted string. A URL in double quotes loses only its query.
func hideQuoted(s string) string {
	if strings.HasPrefix(s, `"http://`) || strings.HasPrefix(s, `"https://`) {
		if base, _, hasQuery := strings.Cut(s, "?"); hasQuery {
			return base + `"`
		}
		return s
	}
	quote := s[:1]
	return quote + hidden + quote
}

// isValidationFailure reports whether a reason starts like those of the policy validate.
func isValidationFailure(reason string) bool {
	for _, part := range [...]string{"body", "query", "headers", "cookies"} {
		if rest, ok := strings.CutPrefix(reason, part); ok {
			return rest != "" && strings.IndexByte(" .[", rest[0]) >= 0
		}
	}
	return false
}

// hideField removes the names that a client may have chosen from a match of fieldPattern. The name of a missing field
// stays, because it comes from the schema.
func hideField(match string) string {
	groups := fieldPattern.FindStringSubmatch(match)
	part := groups[1]
	parents := groups[2]
	name := groups[3]
	required := groups[4]

	switch {
	case match == "headers.content-type", required != "" && parents == "":
		return match
	case required != "":
		return part + "." + hidden + name + required
	}
	return part + "." + hidden
}

// hide replaces each occurrence of a value in a reason, unless the value is too short.
func hide(reason, value string) string {
	if len(value) < minSecretLen {
		return reason
	}
	return strings.ReplaceAll(reason, value, hidden)
}
