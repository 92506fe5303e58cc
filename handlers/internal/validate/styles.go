package validate

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// serialization says how a parameter or form field is written. It is an entry of the option styles.
type serialization struct {
	// One of OpenAPI's styles, `tabDelimited` or `json`. Default: `simple` for the path and headers, else `form`.
	Style string `json:"style,omitempty"`

	// Whether each item or property is a value of its own. Default: true for `form`, else false.
	Explode *bool `json:"explode,omitempty"`

	// Accept an empty value, whatever the schema says. Default: false.
	AllowEmpty bool `json:"allow_empty,omitempty"`

	// Accept a semicolon that is not percent-encoded in the value of a query or form. Default: false.
	AllowReserved bool `json:"allow_reserved,omitempty"`
}

// stylesByPart has the styles that each part of a request allows, the default first.
var stylesByPart = map[string][]string{
	"path":    {"simple", "label", "matrix", "spaceDelimited", "pipeDelimited", "tabDelimited", "json"},
	"headers": {"simple", "spaceDelimited", "pipeDelimited", "tabDelimited", "json"},
	"cookies": {"form", "json"},
	"query":   {"form", "spaceDelimited", "pipeDelimited", "tabDelimited", "deepObject", "json"},
	"body":    {"form", "spaceDelimited", "pipeDelimited", "tabDelimited", "deepObject", "json"},
}

var delimiters = map[string]string{"spaceDelimited": " ", "pipeDelimited": "|", "tabDelimited": "\t"}

// provisionStyles validates the option styles, fills in its defaults, and gives each style to the schemas that declare
// its field. The keys of the option name a part of the request and a field, as in "query.ids". It reports all errors
// together.
func (v *Validate) provisionStyles() error {
	schemasByPart := map[string][]*partSchema{
		"path": {v.path}, "headers": {v.headers}, "cookies": {v.cookies}, "query": {v.query},
	}
	// Of the bodies, only forms have styles.
	for media, s := range v.bodySchemas {
		if !isJSON(media) {
			schemasByPart["body"] = append(schemasByPart["body"], s)
		}
	}

	var errs []error
	for _, field := range slices.Sorted(maps.Keys(v.Styles)) {
		if err := v.provisionStyle(field, schemasByPart); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// provisionStyle is provisionStyles for one key of the option, such as "query.ids".
func (v *Validate) provisionStyle(field string, schemasByPart map[string][]*partSchema) error {
	option := resource.MemberField("styles", field)
	style := serialization{}
	if resource.UnmarshalStrict(v.Styles[field], &style) != nil {
		return errors.New(option +
			" must be an object with style (a string), explode, allow_empty and allow_reserved (true or false), or some of them")
	}

	part, name, _ := strings.Cut(field, ".")
	allowedStyles := stylesByPart[part]
	if allowedStyles == nil {
		return errors.New(option + " must begin with query, headers, cookies, path or body, as in query.ids")
	}

	style.Style = cmp.Or(style.Style, allowedStyles[0]) // the first is the default
	if !slices.Contains(allowedStyles, style.Style) {
		hint := resource.SuggestionSuffix(style.Style, "the styles are", allowedStyles)
		return errors.New(option + ".style is not a style of the " + part + hint)
	}
	style.Explode = cmp.Or(style.Explode, new(style.Style == "form"))

	isDeclared := false
	for _, s := range schemasByPart[part] {
		if s != nil && s.setStyle(name, style) {
			isDeclared = true
		}
	}
	if !isDeclared {
		return errors.New(option + " names no property of " + strings.Replace(part, "body", "a form in content", 1))
	}
	return nil
}

// setStyle sets the style of a property, and reports whether the schema declares it.
func (s *partSchema) setStyle(name string, style serialization) (declared bool) {
	names := []string{name}
	if s.part == "headers" {
		names = s.spellings[strings.ToLower(name)]
	}
	for _, name := range names {
		if s.properties[name] != nil {
			s.styles[name] = style
			declared = true
		}
	}
	return declared
}

// spreadsMembers reports whether the style writes each property of an object as a field of its own.
func (st serialization) spreadsMembers(part string) bool {
	hasFormFields := part != "path" && part != "headers"
	underOneName := st.Style == "json" || st.Style == "deepObject"
	return hasFormFields && !underOneName && *st.Explode
}

// stripStylePrefix removes from text the prefix that the styles label (".a") and matrix (";name=a") require. It also
// returns the delimiter between the items in the rest, or "" if the rest must not be split. problem is not empty if the
// prefix is missing.
func (st serialization) stripStylePrefix(part, name, text string, isObject bool) (rest, delimiter, problem string) {
	prefix := ""
	delimiter = cmp.Or(delimiters[st.Style], ",")
	switch {
	case st.Style == "label" && *st.Explode:
		prefix = "."
		delimiter = "."
	case st.Style == "label":
		prefix = "."
	case st.Style == "matrix" && *st.Explode && isObject:
		prefix = ";"
		delimiter = ";"
	case st.Style == "matrix" && text == ";"+name: // an empty value has no equals sign
		prefix = text
	case st.Style == "matrix":
		prefix = ";" + name + "="
		if *st.Explode {
			delimiter = prefix
		}
	case st.spreadsMembers(part):
		delimiter = "" // each item is a field of its own
	}

	rest, ok := strings.CutPrefix(text, prefix)
	if !ok {
		problem = "must begin with " + prefix
	}
	return rest, delimiter, problem
}
