package overlap

import (
	"bytes"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Key is a simplified pattern that matches at least what the pattern matches.
type Key []byte

// The bytes of a key below firstLiteral are wildcards.
const (
	anySegment = iota // everything up to the next slash
	anyRest           // everything
	firstLiteral
)

// RouteKey returns the key of a route pattern on a host or, if isHostSuffix is set, on all hosts that end with host.
// The host is reversed, so that its suffixes become prefixes. It reuses the memory of buf.
func RouteKey(buf Key, host string, isHostSuffix bool, p resource.Pattern) Key {
	key := append(buf[:0], host...)
	slices.Reverse(key)
	if isHostSuffix {
		key = append(key, anySegment)
	}

	inVariable := false // the current segment has a parameter, so anySegment covers the rest of it
	for i := 0; i < len(p.Text); i++ {
		switch c := p.Text[i]; {
		case !p.IsLiteral && (c == '*' || c == '%' || (c == '{' && maySpan(p.Text[i:]))):
			// The rest may match anything. An escape counts too, because it may stand for { or *.
			if inVariable {
				key = key[:len(key)-1] // anyRest replaces the anySegment
			}
			return append(key, anyRest)
		case c == '{' && !p.IsLiteral:
			if !inVariable {
				key = append(key, anySegment)
				inVariable = true
			}
			i += resource.LeadingParamLen(p.Text[i:]) - 1 // skips to the closing brace
		case c == '/' || !inVariable:
			key = append(key, max(c, firstLiteral)) // a literal must not look like anySegment or anyRest
			inVariable = false
		}
	}
	return key
}

// maySpan reports whether the parameter at the start of a pattern may match slashes, as in {path:.+}.pdf.
func maySpan(pattern string) bool {
	n := resource.LeadingParamLen(pattern)
	return n < len(pattern) && pattern[n] != '/' && strings.Contains(pattern[:n], ":")
}

// HostKey returns the key of a domain pattern. It reuses the memory of buf.
func HostKey(buf Key, p resource.HostPattern) Key {
	key := buf[:0]
	if p.Form == resource.HostExact || p.Form == resource.HostSuffix {
		key = append(key, p.Text...)
		slices.Reverse(key)
	}
	if p.Form != resource.HostExact {
		key = append(key, anyRest)
	}
	return key
}

// Index is a trie of keys. The zero value is empty.
type Index[T any] struct {
	labels   []byte // the first byte of each child's keys
	children []*Index[T]
	values   []T
}

// Add stores a value under a key.
func (x *Index[T]) Add(key Key, value T) {
	for _, c := range key {
		i := bytes.IndexByte(x.labels, c)
		if i < 0 {
			i = len(x.labels)
			x.labels = append(x.labels, c)
			x.children = append(x.children, new(Index[T]))
		}
		x = x.children[i]
	}
	x.values = append(x.values, value)
}

// Overlapping appends to found the values whose keys may match a string that key matches. It walks the trie, where a
// wildcard on either side consumes what it covers on the other. The result is incomplete if the budget runs out.
func (x *Index[T]) Overlapping(found []T, key Key, budget *Budget) []T {
	if !budget.Spend(1) {
		return found
	}

	// The key has ended, or has only a wildcard left, which may match the empty string.
	if len(key) == 0 || (len(key) == 1 && key[0] < firstLiteral) {
		found = x.appendValues(found, budget)
	}

	for i, label := range x.labels {
		switch child := x.children[i]; {
		case label == anyRest: // the stored wildcard covers the rest of the key
			found = child.appendValues(found, budget)
		case len(key) == 0: // nothing is left to match this child
		case key[0] == anyRest, key[0] == anySegment && label != '/': // the key's wildcard covers this byte
			found = child.Overlapping(found, key, budget)
		case key[0] == anySegment: // the key's wildcard ends at this slash
			if len(key) > 1 {
				found = child.Overlapping(found, key[2:], budget) // skips the wildcard and the slash
			}
		case label == anySegment: // the stored wildcard covers the key's segment
			found = child.Overlapping(found, key.afterSegment(), budget)
		case label == key[0]:
			found = child.Overlapping(found, key[1:], budget)
		}
	}
	return found
}

// valueCost is the budget that each value found costs. It stands for the work that the caller does with the value.
const valueCost = 20

func (x *Index[T]) appendValues(found []T, budget *Budget) []T {
	budget.Spend(valueCost * len(x.values))
	return append(found, x.values...)
}

// afterSegment returns the rest of a key from the end of its first segment.
func (k Key) afterSegment() Key {
	for len(k) > 0 && k[0] != '/' && k[0] != anyRest {
		k = k[1:]
	}
	return k
}
