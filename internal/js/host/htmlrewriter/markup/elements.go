package markup

import (
	"strings"
	"sync"
)

// The namespace URIs of HTML, SVG and MathML elements.
const (
	htmlNS   = "http://www.w3.org/1999/xhtml"
	svgNS    = "http://www.w3.org/2000/svg"
	mathMLNS = "http://www.w3.org/1998/Math/MathML"
)

// traits holds the parsing rules that the HTML standard defines for an element type.
type traits struct {
	void, rawText      bool
	endsForeignContent bool            // the element's start tag closes open SVG and MathML elements
	endedByStartTags   map[string]bool // start tags that implicitly close the element
}

// traitsByName returns the traits of the elements that have any, by tag name.
var traitsByName = sync.OnceValue(func() map[string]traits {
	all := map[string]traits{}
	setTrait := func(names string, set func(*traits)) {
		for name := range strings.FieldsSeq(names) {
			t := all[name]
			set(&t)
			all[name] = t
		}
	}

	setTrait(
		"area base basefont bgsound br col embed frame hr img input keygen link meta param source track wbr",
		func(t *traits) { t.void = true },
	)
	setTrait("iframe noembed noframes noscript plaintext script style textarea title xmp", func(t *traits) {
		t.rawText = true
	})
	setTrait(
		"b big blockquote body br center code dd div dl dt em embed h1 h2 h3 h4 h5 h6 head hr i img li listing menu meta nobr ol p pre "+
			"ruby s small span strong strike sub sup table tt u ul var",
		func(t *traits) { t.endsForeignContent = true },
	)

	// Each key lists elements, and its value lists the start tags that close them.
	const sections = "tbody tfoot thead"
	for names, closingStartTags := range map[string]string{
		"p": "address article aside blockquote center dd details dialog dir div dl dt fieldset figcaption figure footer form h1 h2 h3 h4 h5 h6 " +
			"header hgroup hr li listing main menu nav ol p plaintext pre search section summary table ul xmp td th tr " + sections,
		"head":             "body",
		"li":               "li",
		"dd dt":            "dd dt",
		"rp rt":            "rp rt",
		"option":           "option optgroup hr",
		"optgroup":         "optgroup hr",
		"td th":            "td th tr " + sections,
		"tr":               "tr " + sections,
		"caption colgroup": "colgroup td th tr " + sections,
		sections:           sections,
	} {
		set := map[string]bool{}
		for name := range strings.FieldsSeq(closingStartTags) {
			set[name] = true
		}
		setTrait(names, func(t *traits) { t.endedByStartTags = set })
	}
	return all
})

// contentNamespace returns the namespace of the children of the element u. That is its own, except for the SVG and
// MathML elements that the HTML standard lets contain HTML. Children named svg or math may start their own namespace.
func contentNamespace(u *Unit) string {
	switch u.Namespace {
	case svgNS:
		if u.Name == "foreignobject" || u.Name == "desc" || u.Name == "title" {
			return htmlNS
		}
	case mathMLNS:
		switch u.Name {
		case "mi", "mo", "mn", "ms", "mtext":
			return htmlNS
		case "annotation-xml":
			encoding, _ := u.Attribute("encoding")
			if mediaType := lowerASCII(encoding); mediaType == "text/html" || mediaType == "application/xhtml+xml" {
				return htmlNS
			}
		}
	}
	return u.Namespace
}
