package markup

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

const space = " \t\n\f\r"

// Attribute is an attribute of a start tag.
type Attribute struct {
	// Name is in lower case. Value is as written, without quotes; character references are not decoded.
	Name, Value string
	// These three make up the attribute's source text. assignment is the "=value" part, or empty.
	separator, writtenName, assignment string
	changed                            bool // it has been set, or has a new predecessor
}

// lowerASCII converts the ASCII letters in s to lower case. Unlike strings.ToLower, it preserves all other bytes,
// including invalid UTF-8.
func lowerASCII(s string) string {
	if !strings.ContainsFunc(s, func(r rune) bool { return 'A' <= r && r <= 'Z' }) {
		return s
	}

	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c | 0x20
		}
	}
	return string(b)
}

// tagName returns the name in a complete start or end tag, as written.
func tagName(raw []byte) []byte {
	raw = bytes.TrimPrefix(raw[1:], []byte("/"))
	return raw[:bytes.IndexAny(raw, space+"/>")]
}

// splitAttributes parses s, the part of a start tag after the name, into its attributes. tail is what follows the last
// attribute, such as "/>". The tokenizer cannot be used for this: it does not report the source text of attributes,
// which is needed to copy unmodified ones byte for byte.
func splitAttributes(s string) (list []Attribute, tail string) {
	for {
		fromName := strings.TrimLeft(s, space+"/")
		if fromName == "" || fromName[0] == '>' {
			return list, s
		}

		nameLen := 1 + indexOrEnd(fromName[1:], space+"/>=") // even "=" can be the first character of a name
		a := Attribute{separator: s[:len(s)-len(fromName)], writtenName: fromName[:nameLen]}
		a.Name = lowerASCII(a.writtenName)
		a.assignment, a.Value, s = cutAssignment(fromName[nameLen:])
		list = append(list, a)
	}
}

// cutAssignment splits s, which follows the name of an attribute, after its "=value" part, and also returns the value
// without quotes. If s has no such part, rest is s.
func cutAssignment(s string) (assignment, value, rest string) {
	rest, ok := strings.CutPrefix(strings.TrimLeft(s, space), "=")
	if !ok {
		return "", "", s
	}

	rest = strings.TrimLeft(rest, space)
	if rest != "" && (rest[0] == '"' || rest[0] == '\'') {
		quote := rest[:1]
		value, rest, _ = strings.Cut(rest[1:], quote)
	} else {
		end := indexOrEnd(rest, space+">")
		value, rest = rest[:end], rest[end:]
	}
	return s[:len(s)-len(rest)], value, rest
}

// indexOrEnd returns the index in s of the first of chars, or len(s).
func indexOrEnd(s, chars string) int {
	if i := strings.IndexAny(s, chars); i >= 0 {
		return i
	}
	return len(s)
}

// Attributes returns the attributes of an element. The caller must not change them.
func (u *Unit) Attributes() []Attribute {
	if u.textAfterAttributes == "" { // not parsed yet, since the text has at least the final ">"
		u.attributes, u.textAfterAttributes = splitAttributes(string(u.raw[1+len(tagName(u.raw)):]))
	}
	return u.attributes
}

// Attribute returns the value of the first attribute of that name.
func (u *Unit) Attribute(name string) (value string, ok bool) {
	if i := u.attributeIndex(lowerASCII(name)); i >= 0 {
		return u.attributes[i].Value, true
	}
	return "", false
}

func (u *Unit) attributeIndex(name string) int {
	return slices.IndexFunc(u.Attributes(), func(a Attribute) bool { return a.Name == name })
}

// SetAttribute sets an attribute. Only quotation marks in value are escaped, so the result of [Unit.Attribute] can be
// written back without being escaped twice.
func (u *Unit) SetAttribute(name, value string) error {
	if name == "" || strings.ContainsAny(name, space+"/>=<\"'\x00") {
		return fmt.Errorf("%q is not an attribute name", name)
	}

	i := u.attributeIndex(lowerASCII(name))
	if i < 0 {
		i = len(u.attributes)
		u.attributes = append(u.attributes, Attribute{Name: lowerASCII(name), separator: " ", writtenName: name})
	}

	a := &u.attributes[i]
	a.Value = value
	a.assignment = `="` + strings.ReplaceAll(value, `"`, "&quot;") + `"`
	a.changed = true
	u.changed = true
	return nil
}

// RemoveAttribute removes all attributes of that name.
func (u *Unit) RemoveAttribute(name string) {
	name = lowerASCII(name)
	for i, a := range u.Attributes() {
		if a.Name == name && i+1 < len(u.attributes) {
			// The next attribute gets a new predecessor. Mark it, so that serializeStartTag separates the two if
			// necessary.
			u.attributes[i+1].changed = true
		}
	}

	if u.attributeIndex(name) >= 0 {
		u.attributes = slices.DeleteFunc(u.attributes, func(a Attribute) bool {
			return a.Name == name
		})
		u.changed = true
	}
}

// Rename changes the name of an element or end tag.
func (u *Unit) Rename(name string) error {
	startsWithLetter := name != "" && 'a' <= name[0]|0x20 && name[0]|0x20 <= 'z'
	if !startsWithLetter || strings.ContainsAny(name, space+"/><\x00") {
		return fmt.Errorf("%q is not a tag name", name)
	}

	u.Name = lowerASCII(name)
	u.newName = name
	u.changed = true
	return nil
}

// serializeStartTag serializes a modified start tag. It adds spaces or empty quotes where adjacent parts of the tag
// would otherwise be parsed as one attribute.
func (u *Unit) serializeStartTag() []byte {
	tag := append([]byte("<"), u.newName...)
	if u.newName == "" {
		tag = append(tag, tagName(u.raw)...)
	}

	previous := Attribute{assignment: `""`} // behaves like a quoted value, after which anything may follow
	for _, a := range u.Attributes() {
		switch {
		case previous.assignment == "" && a.writtenName[0] == '=' && a.changed:
			// A name that starts with = would become the value of the previous attribute.
			tag = append(tag, `=""`...)
		case previous.assignment != "" && previous.Value == "" && !isQuoted(previous): // as in <a b=>
			tag = append(tag, `""`...)
		}

		if a.changed && (a.separator == "" || a.separator[0] == '/') {
			tag = append(tag, ' ')
		}
		tag = append(tag, a.separator...)
		tag = append(tag, a.writtenName...)
		tag = append(tag, a.assignment...)
		previous = a
	}

	// The slash would join an unquoted value.
	if u.textAfterAttributes[0] == '/' && previous.assignment != "" && !isQuoted(previous) {
		tag = append(tag, ' ')
	}
	return append(tag, u.textAfterAttributes...)
}

// isQuoted reports whether the attribute has a value in quotes.
func isQuoted(a Attribute) bool {
	v := strings.TrimLeft(a.assignment, space)
	v = strings.TrimLeft(strings.TrimPrefix(v, "="), space)
	return v != "" && (v[0] == '"' || v[0] == '\'')
}
