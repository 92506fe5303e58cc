package jsjson

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"strings"
)

// jsonSpan locates a large array or object in valid JSON.
type jsonSpan struct {
	start            int // offset in the original text
	size             int
	count            int      // number of elements or members
	elementOffsets   []uint32 // offsets in the original text, if all elements are objects
	quirks           jsonQuirks
	mustParseEagerly bool // parse into an ordinary array or object despite its size, never into a lazyValue
}

// source is JSON input, or a part of it, together with the spans of its large arrays and objects. The spans let
// valueEnd find the end of any array or object in fewer than minLazySize steps.
type source struct {
	text               string
	spans              []jsonSpan // sorted by start
	offsetInOriginal   int        // where text starts in the original text
	borrowed           bool       // text aliases the slice passed to Parse, which the caller may modify later
	exemptFromCPULimit bool       // whether parsing text is exempt from the CPU limit
}

// spansFrom returns the index of the first span at or after a position in text.
func (s *source) spansFrom(pos int) int {
	return sort.Search(len(s.spans), func(i int) bool { return s.spans[i].start >= s.offsetInOriginal+pos })
}

// spanAt returns the span that starts at a position in text, or nil.
func (s *source) spanAt(pos int) *jsonSpan {
	if i := s.spansFrom(pos); i < len(s.spans) && s.spans[i].start == s.offsetInOriginal+pos {
		return &s.spans[i]
	}
	return nil
}

// subSource returns a source for the value at pos. If the value is less than a quarter of the text, it is copied, so
// that it does not keep the whole text in memory. Each copy shrinks the text at least fourfold, so even deeply nested
// bytes are copied only a few times. Borrowed text is always copied.
func (s *source) subSource(pos, size int) source {
	if !s.borrowed && size >= len(s.text)/4 {
		return *s
	}
	return source{
		text:               strings.Clone(s.text[pos : pos+size]),
		spans:              slices.Clone(s.spans[s.spansFrom(pos):s.spansFrom(pos+size)]),
		offsetInOriginal:   s.offsetInOriginal + pos,
		exemptFromCPULimit: s.exemptFromCPULimit,
	}
}

// valueEnd returns where the value at a position ends. The text must be valid JSON.
func (s *source) valueEnd(pos int) int {
	text := s.text
	switch text[pos] {
	case '"':
		return stringEnd(text, pos+1)
	case '{', '[': // scanned below
	default: // a number, true, false or null
		for pos < len(text) && text[pos] > ' ' && text[pos] != ',' && text[pos] != ']' && text[pos] != '}' {
			pos++
		}
		return pos
	}

	depth := 0
	for {
		switch text[pos] {
		case '"':
			pos = stringEnd(text, pos+1)
			continue
		case '{', '[':
			if span := s.spanAt(pos); span != nil {
				pos += span.size - 1 // jump to its closing bracket
			} else {
				depth++
			}
		case '}', ']':
			depth--
		}
		pos++
		if depth == 0 {
			return pos
		}
	}
}

// member is a key of a JSON object, and the position of its value.
type member struct {
	key string // WTF-8; may be a slice of the input
	pos uint32 // offset of the value in the text
}

// members consumes the object at p.pos, and appends each member's key and value offset to list. It skips the values
// without parsing them.
func (p *parser) members(list []member) []member {
	for more := p.enterContainer('}'); more; more = p.nextEntry('}') {
		p.codec.host.StopIfInterrupted()
		key, _ := p.parseString()
		p.expectColon()
		list = append(list, member{key: key, pos: uint32(p.pos)})
		p.pos = p.valueEnd(p.pos)
	}
	return list
}

// fewMembers is the largest member count at which a linear search beats a map.
const fewMembers = 24

// inPropertyOrder rearranges members in place into property order: a duplicate key keeps its first position and its
// last value, and array indexes come first, in ascending order.
func inPropertyOrder(members []member) []member {
	var indexByKey map[string]int32
	if len(members) > fewMembers {
		indexByKey = make(map[string]int32, len(members))
	}

	properties := members[:0] // the loop never writes beyond the member that it has read
	hasIndexKeys := false
	for _, m := range members {
		if i := findMember(properties, indexByKey, m.key); i >= 0 {
			properties[i] = m
			continue
		}
		if indexByKey != nil {
			indexByKey[m.key] = int32(len(properties))
		}
		properties = append(properties, m)
		hasIndexKeys = hasIndexKeys || arrayIndex(m.key) >= 0
	}

	if hasIndexKeys {
		return withIndexKeysFirst(properties)
	}
	return properties
}

// withIndexKeysFirst moves the members whose keys are array indexes to the front, in ascending order and in place. The
// others keep their order.
func withIndexKeysFirst(members []member) []member {
	others := slices.DeleteFunc(slices.Clone(members), func(m member) bool { return arrayIndex(m.key) >= 0 })
	indexed := slices.DeleteFunc(members, func(m member) bool { return arrayIndex(m.key) < 0 })
	slices.SortFunc(indexed, func(a, b member) int { return compareIndexes(a.key, b.key) })
	return append(indexed, others...)
}

// findMember returns the index in list of the last member with key, or -1. If indexByKey is nil, list is searched
// linearly.
func findMember(list []member, indexByKey map[string]int32, key string) int {
	if indexByKey != nil {
		if i, ok := indexByKey[key]; ok {
			return int(i)
		}
		return -1
	}
	for i, m := range slices.Backward(list) {
		if m.key == key {
			return i
		}
	}
	return -1
}

// arrayIndex parses key as an array index, or returns -1.
func arrayIndex(key string) int64 {
	zeroPadded := len(key) > 1 && key[0] == '0'
	if key == "" || len(key) > len("4294967294") || zeroPadded {
		return -1
	}

	var n int64
	for i := range len(key) {
		if !isDigit(key[i]) {
			return -1
		}
		n = n*10 + int64(key[i]-'0')
	}
	if n >= math.MaxUint32 {
		return -1
	}
	return n
}

// compareIndexes orders two array indexes numerically, without parsing them.
func compareIndexes(a, b string) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b))
}
