package jsjson

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// minLazySize is the size in bytes from which an array or object is parsed lazily. A nested lazy value counts as
	// only minLazySize/8 bytes toward the size of its container. As a result, a small object that wraps a long list is
	// parsed eagerly.
	minLazySize = 512
	// minLazyText is the size in bytes from which the input of JSON.parse is parsed lazily. Libraries call it on tokens
	// and settings, which they read whole and often, and that is faster in ordinary objects.
	minLazyText = 32 << 10
	// maxFlatArray is the maximum length of an array of primitives that is parsed eagerly. Scripts iterate over
	// ordinary arrays faster than over lazy ones.
	maxFlatArray = 250_000
	// maxCheckedKeys is the size of the largest object that the scanner checks for duplicate keys.
	maxCheckedKeys = 128
)

// jsonQuirks is a set of flags that describe how JSON text may differ from the output of JSON.stringify for the same
// value.
type jsonQuirks uint8

const (
	quirkSpelling       jsonQuirks = 1 << iota // white space, needless escapes, invalid UTF-8
	quirkNumbers                               // numbers that JavaScript may format differently
	quirkRoundedNumbers                        // such numbers in the input of JSON.parse, whose digits must not survive
	quirkIrregularKeys                         // duplicate keys, or keys not in property order
)

// scanner validates JSON without building values, and records the locations of large arrays and objects. For speed,
// its methods pass the position as an argument and a result, so that it can stay in a CPU register. Rare cases and all
// errors are delegated to parser.
type scanner struct {
	parser
	minLazySize   int
	numberQuirk   jsonQuirks // quirkNumbers or quirkRoundedNumbers
	quirks        jsonQuirks // quirks found so far in the innermost open array or object
	deferredBytes int        // bytes scanned so far that lazy values will parse later
	elements      []uint32   // offsets of the objects in the open arrays, innermost last
	keys          []string   // keys of the open objects, innermost last
}

// scanJSON returns the locations of the large arrays and objects in text, which become lazy values. On invalid JSON, it
// fails exactly as parser does.
func scanJSON(c *Codec, text string, numberQuirk jsonQuirks) []jsonSpan {
	// Lazy values store offsets in 32 bits, and need the built-in Reflect. Without spans, everything is parsed at once.
	if len(text) < c.MinLazySize || uint64(len(text)) > math.MaxUint32 || c.reflector() == nil {
		return nil
	}

	s := scanner{
		minLazySize: c.MinLazySize,
		numberQuirk: numberQuirk,
		keys:        make([]string, 0, 32),
		codec:       c,
		text:        text,
	}
	s.pos = s.scan(0)
	s.expectEnd()
	slices.SortFunc(s.spans, func(a, b jsonSpan) int { return cmp.Compare(a.start, b.start) })
	return s.spans
}

// byteAt returns text[i], or 0 at the end of the text.
func byteAt(text string, i int) byte {
	if uint(i) < uint(len(text)) {
		return text[i]
	}
	return 0
}

// peekToken skips white space, and returns the next byte and its position.
func (s *scanner) peekToken(i int) (c byte, at int) {
	for ; i < len(s.text); i++ {
		c = s.text[i]
		if !isSpace(c) {
			return c, i
		}
		s.quirks |= quirkSpelling
	}
	return 0, i
}

// scan validates the value at offset i, after any white space, and returns the offset at which the value ends.
func (s *scanner) scan(i int) int {
	c, i := s.peekToken(i)
	text := s.text
	switch {
	case c == '"':
		i = plainASCIIEnd(text, i+1)
		if byteAt(text, i) == '"' {
			return i + 1
		}
		return s.scanRestOfString(i)
	case c == '{' || c == '[':
		return s.scanContainer(i)
	case c == '-' || isDigit(c):
		s.pos = i
		if _, isPlain := s.numberLiteral(); !isPlain {
			s.quirks |= s.numberQuirk
		}
	case strings.HasPrefix(text[i:], "true") || strings.HasPrefix(text[i:], "null"): // both have the same length
		return i + len("true")
	default:
		s.pos = i
		s.literal() // false, or a syntax error
	}
	return s.pos
}

// scanContainer validates the array or object at start, and returns the offset at which it ends. If it is large, its
// span (its location and size) is recorded.
func (s *scanner) scanContainer(start int) (end int) {
	s.codec.host.StopIfInterrupted()
	span := jsonSpan{start: start}
	outerQuirks := s.quirks
	deferredBefore := s.deferredBytes
	s.quirks = 0

	s.pos = start
	s.descend()
	if s.text[start] == '{' {
		end = s.scanObject(&span)
	} else {
		end = s.scanArray(&span)
	}
	s.depth--

	span.size = end - start
	span.quirks = s.quirks
	s.quirks |= outerQuirks

	// Only the bytes that would be parsed eagerly count toward the size.
	if span.size-(s.deferredBytes-deferredBefore) < s.minLazySize {
		return end
	}

	s.spans = append(s.spans, span)
	// An array or object that will be parsed on demand counts as only minLazySize/8 bytes when its parent's size is
	// compared with minLazySize. One that must be parsed eagerly counts in full, so that its parent is parsed on demand
	// instead.
	if !span.mustParseEagerly {
		s.deferredBytes = deferredBefore + span.size - s.minLazySize/8
	}
	return end
}

// scanArray validates the array at span.start, fills in span, and returns the offset at which the array ends.
func (s *scanner) scanArray(span *jsonSpan) int {
	allPrimitive := true // whether all elements so far are primitives
	firstElement := len(s.elements)
	c, i := s.peekToken(span.start + 1)

	// Each iteration scans one element, and i++ skips the comma after it. The loop ends at the closing bracket.
	isEmpty := c == ']'
	for ; !isEmpty; i++ {
		c, i = s.peekToken(i)
		allPrimitive = allPrimitive && c != '{' && c != '['
		span.count++
		if c == '{' {
			s.elements = append(s.elements, uint32(i))
		}
		c, i = s.peekToken(s.scan(i))
		if c != ',' {
			s.expectClosing(i, ']')
			break
		}
	}

	// Keep the offsets of the elements if the array is large and all of them are objects.
	if i-span.start >= s.minLazySize && len(s.elements)-firstElement == span.count {
		span.elementOffsets = slices.Clone(s.elements[firstElement:])
	}
	s.elements = s.elements[:firstElement] // pop this array's offsets
	span.mustParseEagerly = allPrimitive && span.count <= maxFlatArray
	return i + 1
}

// expectClosing fails unless the closing bracket is at i.
func (s *scanner) expectClosing(i int, closing byte) {
	if byteAt(s.text, i) != closing {
		s.pos = i
		s.nextEntry(closing) // reports the syntax error
	}
}

// scanObject validates the object at span.start, fills in span, and returns the offset at which the object ends.
func (s *scanner) scanObject(span *jsonSpan) int {
	text := s.text
	firstKey := len(s.keys)
	var seen [4]uint64 // a Bloom filter of the keys
	c, i := s.peekToken(span.start + 1)

	// Each iteration scans one member, and i++ skips the comma after it. The loop ends at the closing brace.
	isEmpty := c == '}'
	for ; !isEmpty; i++ {
		var key string
		c, i = s.peekToken(i)
		if end := plainASCIIEnd(text, i+1); c == '"' && byteAt(text, end) == '"' {
			key = text[i+1 : end]
			i = end + 1
		} else {
			key, i = s.scanKey(i, span)
		}

		// A cheap hash of the key selects one of the filter's 256 bits. The key can be a duplicate only if that bit is
		// set.
		hash := byte(len(key))*37 + byteAt(key, 0)*11 + byteAt(key, len(key)/2)*5 + byteAt(key, len(key)-1)
		word := &seen[hash>>6]
		bit := uint64(1) << (hash & 63)

		span.count++
		withinLimit := span.count <= maxCheckedKeys
		reordered := withinLimit && isDigit(byteAt(key, 0)) && arrayIndex(key) >= 0 // JavaScript lists such keys first
		duplicate := withinLimit && *word&bit != 0 && slices.Contains(s.keys[firstKey:], key)
		// The keys of a very large object are not checked, so assume the worst.
		if !withinLimit || reordered || duplicate {
			s.quirks |= quirkIrregularKeys
		} else {
			*word |= bit
			s.keys = append(s.keys, key)
		}

		c, i = s.peekToken(i)
		if c != ':' {
			s.pos = i
			s.expectColon() // reports the syntax error
		}
		c, i = s.peekToken(s.scan(i + 1))
		if c != ',' {
			s.expectClosing(i, '}')
			break
		}
	}

	s.keys = s.keys[:firstKey] // pop this object's keys
	return i + 1
}

// scanKey parses the key at offset i, which is not plain ASCII. It returns the key and the offset after it.
func (s *scanner) scanKey(i int, object *jsonSpan) (key string, end int) {
	s.pos = i
	s.expectKey()
	key, _ = s.parseString()

	// Parse the object eagerly if the key contains a lone surrogate or U+FFFD. The proxy traps of a lazy object receive
	// keys as UTF-8, in which the two look the same.
	if hasSurrogate(key) || strings.ContainsRune(key, utf8.RuneError) {
		object.mustParseEagerly = true
	}
	return key, s.scanRestOfString(i + 1)
}

// scanRestOfString validates a string from offset i, and returns the offset after its closing quote.
func (s *scanner) scanRestOfString(i int) int {
	s.pos = i
	for {
		s.pos = plainEnd(s.text, s.pos)
		switch c := s.peek(); {
		case c == '"':
			return s.pos + 1
		case c == '\\':
			s.pos++
			if c := s.peek(); c == 'u' || c == '/' {
				s.quirks |= quirkSpelling
			}
			s.parseEscape()
		case c < ' ':
			s.fail("in string literal")
		default: // not UTF-8
			s.quirks |= quirkSpelling
			s.pos++
		}
	}
}
