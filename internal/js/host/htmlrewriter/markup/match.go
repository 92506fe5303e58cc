package markup

import (
	"math/big"
	"slices"

	"golang.org/x/net/html"
)

// matches is the selector matching state of an open element. Selectors are matched one [step] at a time: "ul > li.a"
// has the steps "ul" and "li.a". The two bit sets have one bit per step, numbered consecutively across the
// selectors of all rules.
type matches struct {
	ownSteps           *big.Int       // steps that the element matches
	stepsWithAncestors *big.Int       // steps that the element or one of its ancestors matches
	textRules          []int          // indexes of the rules that select text inside the element
	commentRules       []int          // indexes of the rules that select comments inside the element
	children           int            // number of child elements so far
	ofType             map[string]int // the same by tag name; nil unless a selector needs it
}

// matchRules tests u, a start tag that is a new child of parent, against all rules and returns u's matching state. Each
// selector step is evaluated at most once. The rules that select u are recorded in u.Rules.
func (r *Rewriter) matchRules(u *Unit, parent *matches) matches {
	r.setSubject(u, parent)
	m := matches{
		ownSteps:           r.noSteps, // a shared empty set, which is replaced before a bit is set
		stepsWithAncestors: parent.stepsWithAncestors,
		textRules:          parent.textRules,
		commentRules:       parent.commentRules,
	}
	firstBit := 0 // that of the current selector's first step
	for i, rule := range r.rules {
		if rule.Selector == nil {
			continue
		}

		matched := r.matchSelector(rule.Selector, firstBit, parent, &m)
		firstBit += len(rule.Selector.steps)
		if !matched {
			continue
		}
		if rule.Kinds&Element != 0 {
			u.Rules = append(u.Rules, i)
		}
		if rule.Kinds&Text != 0 {
			m.textRules = withIndex(m.textRules, i)
		}
		if rule.Kinds&Comment != 0 {
			m.commentRules = withIndex(m.commentRules, i)
		}
	}

	if m.ownSteps != r.noSteps {
		m.stepsWithAncestors = new(big.Int).Or(m.stepsWithAncestors, m.ownSteps)
	}
	return m
}

// setSubject counts u as a child of parent, and stores it in r.subject in the form that selectors test.
func (r *Rewriter) setSubject(u *Unit, parent *matches) {
	subject := &r.subject
	parent.children++
	subject.childPosition = parent.children
	subject.node.Type = html.ElementNode
	subject.node.Data = u.Name
	subject.node.Attr = subject.node.Attr[:0]

	if r.needsTypeCounts {
		if parent.ofType == nil {
			parent.ofType = map[string]int{}
		}
		parent.ofType[u.Name]++
		subject.childPositionOfType = parent.ofType[u.Name]
	}

	r.loadAttributes(u)
}

// matchSelector reports whether r.subject matches a selector, whose steps are numbered from firstBit. It adds the
// matching steps that later ones may build on to m.ownSteps.
func (r *Rewriter) matchSelector(selector *Selector, firstBit int, parent, m *matches) (matched bool) {
	for i, s := range selector.steps {
		bit := firstBit + i
		switch {
		case s.combinator == '>' && parent.ownSteps.Bit(bit-1) == 0: // the parent misses the prior step
		case s.combinator == ' ' && parent.stepsWithAncestors.Bit(bit-1) == 0: // no ancestor matches it
		case !s.matchesElement(&r.subject): // the element itself does not match
		case s.isLast:
			matched = true
		default:
			if m.ownSteps == r.noSteps {
				m.ownSteps = new(big.Int)
			}
			m.ownSteps.SetBit(m.ownSteps, bit, 1)
		}
	}
	return matched
}

// loadAttributes copies the attributes of u to r.subject, the node that selectors are tested against. If an attribute
// is repeated, only the first occurrence is copied.
func (r *Rewriter) loadAttributes(u *Unit) {
	const maxLinearSearch = 16
	node := &r.subject.node
	attributes := u.Attributes()
	var seen map[string]bool // nil for few attributes, which are searched instead
	if len(attributes) > maxLinearSearch {
		seen = make(map[string]bool, len(attributes))
	}

	for _, a := range attributes {
		hasSameName := func(b html.Attribute) bool { return b.Key == a.Name }
		if seen[a.Name] || (seen == nil && slices.ContainsFunc(node.Attr, hasSameName)) {
			continue
		}
		if seen != nil {
			seen[a.Name] = true
		}
		node.Attr = append(node.Attr, html.Attribute{Key: a.Name, Val: r.decode(a.Value)})
	}
}

// withIndex returns list, which is sorted, with i inserted unless it is already present. The original slice is not
// modified.
func withIndex(list []int, i int) []int {
	at, found := slices.BinarySearch(list, i)
	if found {
		return list
	}
	return slices.Insert(slices.Clip(list), at, i)
}
