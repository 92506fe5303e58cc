// Package markup is a streaming HTML rewriter. It builds no tree and is independent of the script engine: the caller
// writes input, modifies the units (tags, text and comments) selected by its rules, and takes the output. Everything
// else is copied byte for byte, and neither the units nor the output depend on how the input is split.
//
//   - rewriter.go: the rules, the open elements and their depth limit; scanner.go: tokenizing input in chunks
//   - selector.go: which CSS selectors are supported; match.go: matching them against start tags
//   - elements.go: the parsing rules of each element type, and the namespaces of SVG and MathML
//   - unit.go: the units that a caller modifies; tag.go: parsing tag names and attributes
package markup

import (
	"fmt"
	"math/big"
	"slices"

	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"
)

const (
	maxDepth  = 16384    // maximum number of open elements
	chunkSize = 32 << 10 // Next pauses once this many bytes of output are buffered
)

// Rule selects units of the given Kinds within the elements that match Selector. If Selector is nil, the rule applies
// to the whole document.
type Rule struct {
	Selector *Selector
	Kinds    Kind
}

// Rewriter rewrites one HTML document. The document's encoding must be compatible with ASCII.
type Rewriter struct {
	rules           []Rule
	decode          func(string) string
	needsTypeCounts bool     // whether a selector counts siblings of the same type
	noSteps         *big.Int // the empty set of selector steps, which elements share; never modified
	subject         subject  // reused for each element that is tested

	in             scanner
	retryToken     token // a tag to process again after popping an element that the tag implicitly closes
	textEndPending bool  // nextUnit must return the empty Unit that ends a text node
	current        *Unit // returned by Next, and not yet written to the output
	needsInput     bool
	ended          bool

	stack         []frame        // the document, then the open elements
	openByName    map[string]int // number of open elements by tag name
	droppingDepth int            // number of open elements whose content is being dropped
	out           []byte
}

// frame is an entry of Rewriter.stack: an element that has started but not yet ended.
type frame struct {
	matches
	name, namespace string
	childNamespace  string
	start           *Unit // the start tag, or nil if no rule selected the element
}

// New returns a rewriter. No token may be larger than limit bytes. decode converts attribute values to UTF-8 for
// selectors.
func New(rules []Rule, limit int64, decode func(string) string) *Rewriter {
	r := &Rewriter{
		rules:      rules,
		decode:     decode,
		noSteps:    new(big.Int),
		in:         scanner{limit: limit},
		openByName: map[string]int{},
		needsInput: true,
	}

	r.needsTypeCounts = slices.ContainsFunc(rules, func(rule Rule) bool {
		return rule.Selector != nil && rule.Selector.countsByType
	})
	document := matches{
		ownSteps:           r.noSteps,
		stepsWithAncestors: r.noSteps,
		textRules:          r.documentRules(Text),
		commentRules:       r.documentRules(Comment),
	}
	r.stack = []frame{{matches: document, namespace: htmlNS, childNamespace: htmlNS}}
	return r
}

// documentRules returns the indexes of the rules without a selector that select units of the given kind.
func (r *Rewriter) documentRules(kind Kind) (list []int) {
	for i, rule := range r.rules {
		if rule.Selector == nil && rule.Kinds&kind != 0 {
			list = append(list, i)
		}
	}
	return list
}

// NeedsInput reports whether Next needs a Write or Close to continue.
func (r *Rewriter) NeedsInput() bool { return r.needsInput }

// Done reports whether all output has been produced.
func (r *Rewriter) Done() bool { return r.ended && r.current == nil }

// Buffered returns the number of input bytes that wait to be scanned.
func (r *Rewriter) Buffered() int { return len(r.in.buf) - r.in.pos }

// Write adds a copy of p to the input. It may be called only when [Rewriter.NeedsInput] reports true.
func (r *Rewriter) Write(p []byte) {
	r.in.write(p)
	r.needsInput = false
}

// Close marks the end of the input. It may be called only when [Rewriter.NeedsInput] reports true.
func (r *Rewriter) Close() {
	r.in.eof = true
	r.needsInput = false
}

// TakeOutput returns the output produced since the previous call of TakeOutput.
func (r *Rewriter) TakeOutput() []byte {
	out := r.out
	r.out = nil
	return out
}

// Next returns the next [Unit] that a rule selects, after writing the previously returned Unit to the output with the
// caller's changes. It returns nil if more input is needed, if the document is complete, or if the caller must first
// collect the output with TakeOutput.
func (r *Rewriter) Next() (*Unit, error) {
	if r.current != nil {
		r.writeUnit(r.current)
		r.current = nil
	}

	for !r.needsInput && !r.ended && len(r.out) < chunkSize {
		u, err := r.nextUnit()
		if err != nil {
			return nil, err
		}
		if u == nil {
			continue
		}
		if len(u.Rules) > 0 || u.OnEndTag != nil {
			r.current = u
			return u, nil
		}
		r.writeUnit(u)
	}
	return nil, nil //nolint:nilnil // nil means no unit
}

func (r *Rewriter) top() *frame { return &r.stack[len(r.stack)-1] }

// nextUnit consumes a token or closes an element, and returns the resulting unit. The unit is nil if the token was
// copied straight to the output or more input is needed.
func (r *Rewriter) nextUnit() (*Unit, error) {
	top := r.top()
	if r.textEndPending {
		r.textEndPending = false
		return &Unit{Kind: Text, Rules: top.textRules, EndsTextNode: true}, nil
	}

	t := r.retryToken
	r.retryToken = token{}
	if t.raw == nil {
		allowCDATA := top.namespace != htmlNS // only in SVG and MathML
		var err error
		if t, err = r.in.next(allowCDATA); err != nil {
			return nil, err
		}
	}

	switch {
	case t.raw == nil: // the scanner has no complete token
		return r.handleExhaustedInput(), nil
	case t.kind == html.StartTagToken || t.kind == html.SelfClosingTagToken:
		return r.handleStartTag(t)
	case t.kind == html.EndTagToken:
		return r.handleEndTag(t), nil
	case t.kind == html.TextToken && len(top.textRules) > 0:
		r.textEndPending = true
		return &Unit{Kind: Text, Rules: top.textRules, raw: t.raw}, nil
	case t.kind == html.CommentToken && string(t.raw) != "</>": // HTML ignores </>
		return &Unit{Kind: Comment, Rules: top.commentRules, raw: t.raw}, nil
	case t.kind == html.DoctypeToken:
		return &Unit{Kind: Doctype, Rules: r.documentRules(Doctype), raw: t.raw}, nil
	}
	r.emit(t.raw)
	return nil, nil //nolint:nilnil // nil means no unit
}

// handleExhaustedInput asks for more input. If there is none, it closes the innermost element that is still open, or
// else ends the document. It returns the resulting unit, or nil.
func (r *Rewriter) handleExhaustedInput() *Unit {
	if !r.in.eof {
		r.needsInput = true
		return nil
	}
	if len(r.stack) > 1 {
		return r.closeElement(nil)
	}
	r.ended = true
	return &Unit{Kind: DocumentEnd, Rules: r.documentRules(DocumentEnd)}
}

// handleStartTag opens an element and returns its unit. If the tag implicitly closes the innermost element, it closes
// that element instead, and leaves the tag for the next call of nextUnit.
func (r *Rewriter) handleStartTag(t token) (*Unit, error) {
	name := lowerASCII(atom.String(tagName(t.raw)))
	top := r.top()
	elementTraits := traitsByName()[name]
	leavesForeignContent := top.childNamespace != htmlNS && elementTraits.endsForeignContent    // as in <svg><p>
	impliesEndTag := top.namespace == htmlNS && traitsByName()[top.name].endedByStartTags[name] // as in <li><li>
	if leavesForeignContent || impliesEndTag {
		r.retryToken = t
		return r.closeElement(nil), nil
	}

	u := &Unit{
		Kind:        Element,
		Name:        name,
		Namespace:   namespaceOfChild(top, name),
		SelfClosing: t.kind == html.SelfClosingTagToken,
		raw:         t.raw,
	}
	isHTML := u.Namespace == htmlNS
	if isHTML {
		u.Void = elementTraits.void // HTML ignores the slash in <div/>
	} else {
		u.Void = u.SelfClosing
	}

	r.in.setRawTextAfterTag(name, isHTML && elementTraits.rawText)
	matchState := r.matchRules(u, &top.matches)
	if u.Void { // it has no content and no end tag, so it is never open
		return u, nil
	}

	if len(r.stack) > maxDepth {
		return nil, fmt.Errorf("more than %d elements are open at once", maxDepth)
	}
	r.stack = append(r.stack, frame{
		matches: matchState, name: name, namespace: u.Namespace, childNamespace: contentNamespace(u),
	})
	r.openByName[name]++
	return u, nil
}

// namespaceOfChild returns the namespace of an element with the given tag name that starts directly inside parent.
func namespaceOfChild(parent *frame, name string) string {
	switch {
	case name == "svg" && (parent.childNamespace == htmlNS || parent.name == "annotation-xml"):
		return svgNS
	case name == "math" && parent.childNamespace == htmlNS:
		return mathMLNS
	}
	return parent.childNamespace
}

// handleEndTag closes the innermost element. If the tag belongs to an outer element, the tag is also left for the next
// call of nextUnit. An end tag without an open element is copied to the output.
func (r *Rewriter) handleEndTag(t token) *Unit {
	name := lowerASCII(atom.String(tagName(t.raw)))
	if r.openByName[name] == 0 {
		r.emit(t.raw)
		return nil
	}
	if r.top().name != name {
		r.retryToken = t
		return r.closeElement(nil)
	}
	return r.closeElement(t.raw)
}

// closeElement closes the innermost open element. raw is its end tag, or nil if the end tag is implied. If a rule
// selected the element, it returns a Unit for the end tag; otherwise it copies raw to the output and returns nil.
func (r *Rewriter) closeElement(raw []byte) *Unit {
	name := r.top().name
	start := r.top().start
	*r.top() = frame{}
	r.stack = r.stack[:len(r.stack)-1]
	r.openByName[name]--
	if r.openByName[name] == 0 {
		delete(r.openByName, name)
	}

	if start == nil {
		r.emit(raw)
		return nil
	}

	if start.contentDropped {
		r.droppingDepth--
	}
	return &Unit{
		Kind:     EndTag,
		Name:     start.Name,
		Removed:  start.Removed,
		OnEndTag: start.OnEndTag,
		raw:      raw,
		newName:  start.newName,
		changed:  start.newName != "",
		before:   start.appended, // what was appended to the element's content precedes its end tag
		after:    start.after,
	}
}

// writeUnit writes u to the output, including the caller's modifications and inserted content. For the start tag of an
// open element, it also records what closeElement needs, and begins to drop the element's content if u asks for that.
func (r *Rewriter) writeUnit(u *Unit) {
	r.emitContent(u.before...)
	r.emit(u.markup())
	if u.replacement != nil {
		r.emitContent(u.replacement)
	}
	if u.Kind == DocumentEnd {
		r.emitContent(u.appended...)
	}

	// If no end tag is to come, the content inserted after u follows at once. u.after and u.prepended are stored in
	// reverse order.
	if u.Kind != Element || u.Void {
		slices.Reverse(u.after)
		r.emitContent(u.after...)
		return
	}

	slices.Reverse(u.prepended)
	r.emitContent(u.prepended...)
	// If a rule has selected the element, keep its start tag for closeElement, but release what has been written.
	if len(u.Rules) > 0 {
		u.raw = nil
		u.attributes = nil
		u.textAfterAttributes = ""
		u.before = nil
		u.prepended = nil
		u.replacement = nil
		r.top().start = u
	}
	if u.contentDropped {
		r.droppingDepth++
	}
}

// emit writes p to the output, unless it is inside an element whose content is being dropped.
func (r *Rewriter) emit(p []byte) {
	if r.droppingDepth == 0 {
		r.out = append(r.out, p...)
	}
}

func (r *Rewriter) emitContent(list ...*Content) {
	if r.droppingDepth > 0 {
		return
	}
	for _, c := range list {
		r.out = append(r.out, c.HTML...)
	}
}
