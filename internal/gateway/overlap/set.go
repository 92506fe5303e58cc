// Package overlap finds paths and hosts that match several patterns at once.
//
// An [Index] cheaply selects the patterns that might overlap. [FindExample] then decides it, by treating patterns as
// regular languages and searching their product automaton. The package knows nothing about precedence.
package overlap

import (
	"regexp"
	"regexp/syntax"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Set is the set of strings that a pattern matches.
type Set struct {
	patternOrLiteral string // a regular expression for the whole string, or the only member
	isLiteral        bool
	matchesHosts     bool         // members are host names
	prog             *syntax.Prog // compiled on first use
}

// PathsOf returns the normalized paths that a route pattern matches.
func PathsOf(p resource.Pattern) *Set {
	if p.IsLiteral {
		return &Set{patternOrLiteral: p.Text, isLiteral: true}
	}
	return &Set{patternOrLiteral: pathtree.Compile(p.Text).Expr()}
}

// Host returns the canonical hosts that a domain pattern matches.
func Host(p resource.HostPattern) *Set {
	s := &Set{patternOrLiteral: regexp.QuoteMeta(p.Text), matchesHosts: true}
	switch p.Form {
	case resource.HostExact:
		s.patternOrLiteral = p.Text
		s.isLiteral = true
	case resource.HostSuffix:
		s.patternOrLiteral = ".*" + s.patternOrLiteral
	case resource.HostPrefix:
		s.patternOrLiteral += ".*"
	case resource.HostInfix, resource.HostAny:
		s.patternOrLiteral = ".*" + s.patternOrLiteral + ".*"
	case resource.HostRegexp:
		s.patternOrLiteral = ".*(?i:" + p.Text + ").*"
	}
	return s
}

// MalformedHosts returns the names that begin or end with a dot.
func MalformedHosts() *Set { return &Set{patternOrLiteral: `\..*|.*\.`, matchesHosts: true} }

func (s *Set) compile() error {
	if s.prog != nil {
		return nil
	}

	flags := syntax.Perl | syntax.DotNL
	if s.isLiteral {
		flags = syntax.Literal
	}
	re, err := syntax.Parse(s.patternOrLiteral, flags)
	if err == nil {
		s.prog, err = syntax.Compile(re.Simplify())
	}
	return err
}

// WithLaxSpellings returns the paths of s in any letter case, with or without a further trailing slash.
func (s *Set) WithLaxSpellings() *Set {
	text := s.patternOrLiteral
	if s.isLiteral {
		text = regexp.QuoteMeta(text)
	}
	return &Set{patternOrLiteral: "(?i:" + text + ")/?"}
}
