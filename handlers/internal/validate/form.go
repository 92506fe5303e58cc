package validate

import (
	"fmt"
	"io"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/form"
)

// maxParts bounds the parts of a multipart body.
const maxParts = 10_000

func isForm(media string) bool { return media == form.URLEncoded || media == form.Multipart }

// checkURLEncoded checks a query or a URL-encoded form. noun names it in messages.
func (s *partSchema) checkURLEncoded(encoded, noun string) (violations []violation) {
	fields, err := url.ParseQuery(s.escapeReserved(encoded))
	if err != nil {
		violations = append(violations, violation{Field: s.part, Problem: "must be a valid " + noun})
	}
	if plain, err := url.QueryUnescape(encoded); err == nil && !utf8.ValidString(plain) {
		violations = append(violations, violation{Field: s.part, Problem: "must be valid UTF-8"})
	}
	return append(violations, s.checkForm(fields)...)
}

// checkForm checks fields as they were sent, and then as Express 4, PHP and Rails read them. For those, an undeclared
// field a[] or a[b] is a part of the field a.
func (s *partSchema) checkForm(fields map[string][]string) []violation {
	if violations := s.checkFields(fields); violations != nil {
		return violations
	}

	regrouped, styles := s.regroupBracketedFields(fields)
	if regrouped == nil {
		return nil
	}
	withDeepObjects := *s
	withDeepObjects.styles = styles
	return withDeepObjects.checkFields(regrouped)
}

// regroupBracketedFields returns copies of fields and s.styles in which undeclared fields such as a[] and a[b] are
// parts of the field a. Both are nil if there is no such field.
func (s *partSchema) regroupBracketedFields(
	fields map[string][]string,
) (regrouped map[string][]string, styles map[string]serialization) {
	for key, texts := range fields {
		if s.properties[key] != nil {
			continue // declared as it was sent
		}

		normalized := request.NormalizeBrackets(key)   // a[b] for [a][b]
		baseName, _, _ := strings.Cut(normalized, "[") // a for a[b]
		isBaseDeclared := s.properties[baseName] != nil
		// An exploded object sends each of its members as a field. extendsMember is set for a key such as b[], where b
		// is such a member.
		extendsMember := key != baseName && !isBaseDeclared && s.isExplodedMember(baseName) && !s.isExplodedMember(key)
		if !isBaseDeclared && !extendsMember {
			continue // not a part of anything that the schema declares
		}
		if key == normalized && s.styles[baseName].Style == "deepObject" {
			continue // the first check has already read it as a part of baseName
		}

		if regrouped == nil {
			regrouped = maps.Clone(fields)
			styles = maps.Clone(s.styles)
		}
		if extendsMember {
			normalized = baseName // read b[] as another value of the member b
		} else {
			// Read a[b] as a part of the declared field a.
			styles[baseName] = serialization{Style: "deepObject", Explode: new(false)}
		}
		if key != normalized {
			regrouped[normalized] = append(regrouped[normalized], texts...)
			delete(regrouped, key)
		}
	}
	return regrouped, styles
}

// isExplodedMember reports whether a field is a scalar or a list in an exploded object.
func (s *partSchema) isExplodedMember(field string) bool {
	for name, style := range s.styles {
		if p := s.properties[name]; style.spreadsMembers(s.part) && slices.Contains(p.propertyNames(), field) {
			return !p.property(field).isObject()
		}
	}
	return false
}

// escapeReserved encodes the semicolons in the values of fields with allow_reserved, so that url.ParseQuery accepts
// them. Some upstreams split fields at a semicolon, so a value such as x;b=1 stays as it is if b is a declared field,
// which makes the input invalid.
func (s *partSchema) escapeReserved(encoded string) string {
	if !strings.Contains(encoded, ";") {
		return encoded
	}

	nameOf := func(pair string) string {
		name, _, _ := strings.Cut(pair, "=")
		name, _ = url.QueryUnescape(name)
		if s.properties[name] == nil {
			name, _, _ = strings.Cut(name, "[") // a member of a deepObject
		}
		return name
	}

	setsDeclaredField := func(piece string) bool {
		return strings.Contains(piece, "=") && s.properties[nameOf(piece)] != nil
	}

	pairs := strings.Split(encoded, "&")
	for i, pair := range pairs {
		pieces := strings.Split(pair, ";")
		allowsReserved := s.styles[nameOf(pieces[0])].AllowReserved && strings.Contains(pieces[0], "=")
		if allowsReserved && !slices.ContainsFunc(pieces[1:], setsDeclaredField) {
			pairs[i] = strings.Join(pieces, "%3B")
		}
	}
	return strings.Join(pairs, "&")
}

// checkMultipart checks a multipart form. The schema, not the client, decides which fields are files: their value is
// the name of the file. Otherwise a client could hide a value from the check by giving it a file name.
func (s *partSchema) checkMultipart(body []byte, contentType form.ContentType) []violation {
	invalid := []violation{{Field: s.part, Problem: "must be a valid multipart form"}}
	fields := map[string][]string{}
	reader := form.NewReader(body, contentType.Boundary)
	for range maxParts + 1 { // the last round must find the end
		part, err := reader.Next()
		if err == io.EOF { //nolint:errorlint // a truncated body gives a wrapped io.EOF
			return s.checkForm(fields)
		}
		if err != nil || part.Name == "" {
			return invalid
		}

		problem := func(text string) []violation {
			return []violation{{Field: resource.MemberField(s.part, part.Name), Problem: text}}
		}
		if err := part.CheckUnambiguous(); err != nil {
			return problem(err.Error())
		}
		if !contentType.Charset.AgreesWithUTF8(part.Name) {
			return problem(charsetProblem)
		}

		if s.isFile(part.Name) {
			fields[part.Name] = append(fields[part.Name], valueOfFile(part))
			continue
		}

		content, err := io.ReadAll(part)
		value := string(content)
		isText := part.FileName == ""
		switch {
		case err != nil:
			return invalid
		case isText && !contentType.Charset.AgreesWithUTF8(value):
			return problem(charsetProblem)
		case isText && !utf8.ValidString(value):
			return problem("must be valid UTF-8")
		}
		fields[part.Name] = append(fields[part.Name], value)
	}
	return []violation{{Field: s.part, Problem: fmt.Sprintf("must have at most %d parts", maxParts)}}
}

// valueOfFile returns the name of a file without its directory, or else the name of its field.
func valueOfFile(part *form.Part) string {
	if part.FileName == "" {
		return part.Name
	}
	return path.Base(part.FileName)
}

// isFile reports whether the schema declares a field as binary data, or says nothing about it.
func (s *partSchema) isFile(name string) bool {
	prop := s.shapeOfField(name)
	if prop.allowsType("array") {
		prop = prop.itemShapeFunc()(0) // the shape of the first item
	}
	isDescribed := slices.ContainsFunc(prop.nodes, func(node object) bool { return len(node) > 0 })
	return prop.isBinary || !isDescribed
}

// shapeOfField returns the shape of a form field. An undeclared name such as a[b] leads into the declared field a.
func (s *partSchema) shapeOfField(name string) *shape {
	keys := strings.SplitN(request.NormalizeBrackets(name), "[", maxBrackets)
	prop := s.properties[keys[0]]
	if prop == nil || s.properties[name] != nil {
		return s.property(name)
	}

	for _, key := range keys[1:] {
		if prop.allowsType("array") {
			prop = prop.itemShapeFunc()(0) // the shape of the first item
		} else {
			prop = prop.property(strings.TrimSuffix(key, "]"))
		}
	}
	return prop
}
