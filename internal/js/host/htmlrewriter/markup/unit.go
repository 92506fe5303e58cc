package markup

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"golang.org/x/net/html"
)

// Kind is the kind of a [Unit]. Kinds are bit flags, so a [Rule] can select several kinds.
type Kind uint8

// The kinds of units.
const (
	Element Kind = 1 << iota
	EndTag
	Text
	Comment
	Doctype
	DocumentEnd // the end of the document
)

// Content is markup to insert. The rewriter does not read the HTML field until it writes the output, so the caller may
// insert an empty Content and fill in the field later.
type Content struct{ HTML string }

// Unit is a part of the document that a [Rule] selects, such as a tag, a text or a comment. The caller may modify it
// until the next call of [Rewriter.Next].
type Unit struct {
	Kind Kind
	// Rules are the indexes of the rules that select the unit, in ascending order. The caller must not change them.
	Rules []int
	// Name is the lowercase tag name of an element or end tag.
	Name string
	// Namespace is the URI of an element's namespace.
	Namespace string
	// SelfClosing reports that a start tag ends in "/>". Void reports that the element has no content and no end tag.
	SelfClosing, Void bool
	// EndsTextNode is true for the extra, empty Text unit that signals the end of a text node.
	EndsTextNode bool
	// Removed reports that the unit was removed or replaced.
	Removed bool
	// OnEndTag holds arbitrary data of the caller. If it is set on an element, [Rewriter.Next] also returns a unit for
	// the element's end tag, with the same OnEndTag value.
	OnEndTag any

	raw        []byte
	changed    bool // whether the unit was modified, so that its raw bytes are outdated
	newName    string
	attributes []Attribute
	// textAfterAttributes is the rest of a start tag. It is empty until Attributes has parsed the tag.
	textAfterAttributes string

	before, after       []*Content // after is in reverse order
	prepended, appended []*Content // prepended is in reverse order
	replacement         *Content
	contentDropped      bool // the element's original content is dropped
}

// Before inserts content directly in front of the unit.
func (u *Unit) Before(c *Content) { u.before = append(u.before, c) }

// After inserts content directly after the unit.
func (u *Unit) After(c *Content) { u.after = append(u.after, c) }

// Prepend inserts content directly after an element's start tag.
func (u *Unit) Prepend(c *Content) { u.prepended = append(u.prepended, c) }

// Append inserts content directly in front of an element's end tag, or at the end of the document.
func (u *Unit) Append(c *Content) { u.appended = append(u.appended, c) }

// SetInnerContent replaces the content of an element.
func (u *Unit) SetInnerContent(c *Content) {
	u.prepended = []*Content{c}
	u.appended = nil
	u.contentDropped = true
}

// Replace replaces the unit, including its content, with c.
func (u *Unit) Replace(c *Content) {
	u.Remove()
	u.replacement = c
}

// Remove removes the unit, including its content.
func (u *Unit) Remove() {
	u.Removed = true
	u.contentDropped = true
	u.prepended = nil
	u.appended = nil
}

// RemoveAndKeepContent removes the tags of an element.
func (u *Unit) RemoveAndKeepContent() { u.Removed = true }

// Text returns the content of a text or comment unit, as written. For a comment, that excludes its delimiters.
func (u *Unit) Text() string {
	s := string(u.raw)
	if u.Kind != Comment {
		return s
	}

	afterOpening, isRegular := strings.CutPrefix(s, "<!--")
	switch {
	case strings.HasPrefix(s, "<?"):
		return strings.TrimSuffix(s[1:], ">") // a processing instruction, which HTML parses as a comment
	case !isRegular: // markup that HTML parses as a bogus comment, such as <!x> or </1>
		return strings.TrimSuffix(s[2:], ">")
	case afterOpening == ">" || afterOpening == "->": // <!--> and <!---> are complete, empty comments
		return ""
	}
	if text, ok := strings.CutSuffix(afterOpening, "--!>"); ok {
		return text
	}
	return strings.TrimSuffix(afterOpening, "-->")
}

// SetText changes the text of a comment.
func (u *Unit) SetText(text string) error {
	containsEnd := strings.Contains(text, "-->") || strings.Contains(text, "--!>")
	startsWithEnd := strings.HasPrefix(text, ">") || strings.HasPrefix(text, "->")
	if containsEnd || startsWithEnd {
		return errors.New(
			`the text would end the comment: it must not contain "-->" or "--!>", or start with ">" or "->"`,
		)
	}
	u.raw = []byte("<!--" + text + "-->")
	return nil
}

// DoctypeField returns the "name", "public" or "system" part of a doctype.
func (u *Unit) DoctypeField(key string) (value string, ok bool) {
	doc, err := html.Parse(bytes.NewReader(u.raw))
	if err != nil || doc.FirstChild == nil {
		return "", false
	}

	n := doc.FirstChild
	if key == "name" {
		return n.Data, n.Data != ""
	}
	if i := slices.IndexFunc(n.Attr, func(a html.Attribute) bool { return a.Key == key }); i >= 0 {
		return n.Attr[i].Val, true
	}
	return "", false
}

// markup returns the HTML of u itself, as modified by the caller, without any content inserted around it. It returns
// nil if u was removed.
func (u *Unit) markup() []byte {
	switch {
	case u.Removed:
		return nil
	case !u.changed:
		return u.raw
	case u.Kind == EndTag:
		return []byte("</" + u.newName + ">")
	}
	return u.serializeStartTag()
}
