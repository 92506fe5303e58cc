// Package form reads the Content-Type and the multipart forms of ordinary clients, for validate, llm and formData().
//
// Package mime follows the RFCs, but many clients do not quote a boundary or a file name that needs quotes. This
// package accepts those. It still rejects what lets a client show one value to the gateway and another to the upstream.
package form

import (
	"cmp"
	"errors"
	"mime"
	"net/http"
	"regexp"
	"strings"
)

// The media types of forms.
const (
	URLEncoded = "application/x-www-form-urlencoded"
	Multipart  = "multipart/form-data"
)

// ContentType is a parsed Content-Type header.
type ContentType struct {
	Media    string // in lowercase, or "" without the header
	Boundary string
	Charset  Charset

	quoted string // the header with the quotes that it lacks, or "" if it lacks none
}

// ContentTypeOf parses the Content-Type of a message, which may have none. A repeated header is an error.
func ContentTypeOf(h http.Header) (ContentType, error) {
	switch values := h["Content-Type"]; len(values) {
	case 0:
		return ContentType{}, nil
	case 1:
		return ParseContentType(values[0])
	}
	return ContentType{}, errors.New("the Content-Type is repeated")
}

// ParseContentType parses the value of a Content-Type header. If only a parameter is malformed, the error may come with
// the media type.
func ParseContentType(header string) (ContentType, error) {
	media, params, quoted, err := parseHeader(header, isPlainValue)
	return ContentType{
		Media:    media,
		Boundary: params["boundary"],
		Charset:  CharsetOf(params["charset"]),
		quoted:   quoted,
	}, err
}

// AddQuotes adds the quotes that the Content-Type in h lacks. Call it before forwarding a form that has been checked:
// some servers end the boundary a/b at the slash, and would find other parts in the body than the gateway did.
func (t ContentType) AddQuotes(h http.Header) {
	if t.quoted != "" {
		h.Set("Content-Type", t.quoted)
	}
}

// isPlainValue reports whether a parameter of Content-Type may lack its quotes. After a comma, some servers read a
// second media type.
func isPlainValue(_, value string) bool { return !strings.ContainsAny(value, ", \t") }

// nameParameter matches what a server that searches Content-Disposition would take for the name of the field.
var nameParameter = regexp.MustCompile(`(?i)name\W*=`)

// isPlainFileName reports whether a parameter of Content-Disposition may lack its quotes. The body is forwarded as it
// is, so the field's name may not: some servers would read a[b] as a.
func isPlainFileName(name, value string) bool {
	return (name == "filename" || name == "filename*") && !nameParameter.MatchString(value)
}

// parameter matches a parameter of a header. Its groups are the name, and the value with its quotes, if any.
var parameter = regexp.MustCompile(`;\s*([^\s;="]+)\s*=\s*("(?:[^"\\]|\\.)*"|[^\s;"\\](?:[^;"\\]*[^\s;"\\])?)`)

// maxRepaired is the length of the longest header that gets its missing quotes. That of a part may have megabytes.
const maxRepaired = 8 << 10

// parseHeader is like [mime.ParseMediaType], but accepts a parameter without quotes if mayBeBare does. quoted is then
// the header with those quotes.
func parseHeader(
	header string, mayBeBare func(name, value string) bool,
) (media string, params map[string]string, quoted string, err error) {
	media, params, err = mime.ParseMediaType(header)
	if errors.Is(err, mime.ErrInvalidMediaParameter) && len(header) <= maxRepaired {
		quoted = addQuotes(header, mayBeBare)
		media, params, err = mime.ParseMediaType(quoted)
	}

	if err == nil && hasExtendedParameter(cmp.Or(quoted, header)) {
		return media, nil, "", mime.ErrInvalidMediaParameter
	}
	return media, params, quoted, err
}

// addQuotes returns header with quotes around the values that lack them and that mayBeBare accepts.
func addQuotes(header string, mayBeBare func(name, value string) bool) string {
	return parameter.ReplaceAllStringFunc(header, func(text string) string {
		groups := parameter.FindStringSubmatch(text)
		name, value := strings.ToLower(groups[1]), groups[2]
		if value[0] == '"' || !mayBeBare(name, value) {
			return text
		}
		return strings.TrimSuffix(text, value) + `"` + value + `"`
	})
}

// hasExtendedParameter reports whether a valid header has a parameter such as boundary* or name*0 (RFC 2231). That
// replaces the plain parameter in package mime, but most servers ignore it.
func hasExtendedParameter(header string) bool {
	if !strings.Contains(header, "*") {
		return false
	}

	// With another character for the star, package mime returns such parameters as they are.
	_, params, err := mime.ParseMediaType(strings.ReplaceAll(header, "*", "~"))
	for key := range params {
		if name, _, isExtended := strings.Cut(key, "~"); isExtended && name != "filename" {
			return true
		}
	}
	return err != nil
}
