package resource

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// canonicalJSON rewrites valid JSON in the form that is stored: without white space, and with only the escapes that
// JSON requires. A repeated key of an object is kept once, at its first position and with its last value, as JavaScript
// would see it. Numbers keep their digits. The result is never longer than data.
func canonicalJSON(data []byte) []byte {
	c := canonicalizer{in: data, out: make([]byte, 0, len(data))}
	c.copyValue()
	return c.out
}

// canonicalizer copies JSON from in to out. The input must be valid, because its methods check neither the syntax nor
// the bounds.
type canonicalizer struct {
	in  []byte // the input that has not been read yet
	out []byte
}

// peek skips white space, and returns the next character without consuming it.
func (c *canonicalizer) peek() byte {
	i := 0
	for c.in[i] == ' ' || c.in[i] == '\n' || c.in[i] == '\t' || c.in[i] == '\r' {
		i++
	}
	c.in = c.in[i:]
	return c.in[0]
}

// next skips white space, and consumes and returns the next character.
func (c *canonicalizer) next() byte {
	char := c.peek()
	c.in = c.in[1:]
	return char
}

func (c *canonicalizer) copyValue() {
	switch first := c.next(); first {
	case '{':
		c.copyObject()
	case '[':
		c.copyList()
	case '"':
		c.copyString()
	default: // a number, true, false or null
		end := 0
		for end < len(c.in) && c.in[end] > ' ' && c.in[end] != ',' && c.in[end] != ']' && c.in[end] != '}' {
			end++
		}
		c.out = append(c.out, first)
		c.out = append(c.out, c.in[:end]...)
		c.in = c.in[end:]
	}
}

// copyList copies a list whose opening bracket has been consumed.
func (c *canonicalizer) copyList() {
	c.out = append(c.out, '[')
	if c.peek() == ']' {
		c.next()
	} else {
		c.copyValue()
		for c.next() == ',' {
			c.out = append(c.out, ',')
			c.copyValue()
		}
	}
	c.out = append(c.out, ']')
}

// copyObject copies an object whose opening brace has been consumed. It writes the members as they come, and rewrites
// them at the end if a key was repeated.
func (c *canonicalizer) copyObject() {
	start := len(c.out)
	c.out = append(c.out, '{')

	var members memberSet
	hasDuplicate := false
	for c.peek() != '}' {
		// Consume the opening quote of the name, and the comma before it if there is one.
		if c.next() == ',' {
			c.next()
		}
		if len(members.list) > 0 {
			c.out = append(c.out, ',')
		}

		m := memberSpan{from: len(c.out)}
		c.copyString()
		m.nameEnd = len(c.out)
		c.next() // the colon
		c.out = append(c.out, ':')
		c.copyValue()
		m.to = len(c.out)

		if replaced := members.addOrReplace(c.out, m); replaced {
			hasDuplicate = true
		}
	}
	c.next() // the closing brace

	if hasDuplicate {
		c.rewriteMembers(start+1, members.list)
	}
	c.out = append(c.out, '}')
}

// rewriteMembers replaces the output from the offset start on with the given members, which are spans of that output.
func (c *canonicalizer) rewriteMembers(start int, members []memberSpan) {
	written := slices.Clone(c.out)
	c.out = c.out[:start]
	for i, m := range members {
		if i > 0 {
			c.out = append(c.out, ',')
		}
		c.out = append(c.out, written[m.from:m.to]...)
	}
}

// copyString copies a string whose opening quote has been consumed. An unpaired surrogate stands for no character, so
// it stays an escape.
func (c *canonicalizer) copyString() {
	c.out = append(c.out, '"')
	for {
		i := 0
		for c.in[i] != '"' && c.in[i] != '\\' {
			i++
		}
		c.out = append(c.out, c.in[:i]...)

		char := c.in[i]
		c.in = c.in[i+1:]
		if char == '"' {
			c.out = append(c.out, '"')
			return
		}

		// A backslash starts an escape.
		char = c.in[0]
		c.in = c.in[1:]
		switch char {
		case 'u':
			c.copyUnicodeEscape()
		case '/':
			c.out = append(c.out, '/')
		default:
			c.out = append(c.out, '\\', char)
		}
	}
}

// copyUnicodeEscape copies an escape whose \u has been consumed. It writes the character itself where JSON allows that.
// An unpaired surrogate stays an escape.
func (c *canonicalizer) copyUnicodeEscape() {
	digits := c.in[:4]
	c.in = c.in[4:]
	r := parseHex4(digits)

	if utf16.IsSurrogate(r) {
		if bytes.HasPrefix(c.in, []byte(`\u`)) {
			// The next escape, \u and four digits, may be the second half of the pair.
			if pair := utf16.DecodeRune(r, parseHex4(c.in[2:6])); pair != utf8.RuneError {
				c.in = c.in[6:]
				c.out = utf8.AppendRune(c.out, pair)
				return
			}
		}
		c.out = append(append(c.out, `\u`...), bytes.ToLower(digits)...)
		return
	}

	if r >= ' ' && r != '"' && r != '\\' {
		c.out = utf8.AppendRune(c.out, r)
		return
	}
	// Control characters, quotes and backslashes need an escape. Take that of package json, without its quotes.
	quoted, _ := json.Marshal(string(r)) // a string always encodes
	c.out = append(c.out, quoted[1:len(quoted)-1]...)
}

// parseHex4 parses four hexadecimal digits.
func parseHex4(digits []byte) rune {
	r, _ := strconv.ParseUint(string(digits), 16, 16) // they are valid
	return rune(r)
}

// memberSpan holds the offsets of an object's member in the output: its start, the end of its name, and its end.
type memberSpan struct{ from, nameEnd, to int }

// memberSet holds the members of one object, each key once.
type memberSet struct {
	list        []memberSpan
	indexByName map[string]int // positions in list; nil while that has at most maxLinearSearch members
}

const maxLinearSearch = 16

// addOrReplace appends a member, whose offsets refer to text. If its key is already there, it replaces that member and
// returns true.
func (ms *memberSet) addOrReplace(text []byte, m memberSpan) (replaced bool) {
	name := text[m.from:m.nameEnd]
	if i, found := ms.find(text, name); found {
		ms.list[i] = m
		return true
	}

	ms.list = append(ms.list, m)
	// Small objects are searched linearly. Larger ones get an index.
	if ms.indexByName != nil {
		ms.indexByName[string(name)] = len(ms.list) - 1
	} else if len(ms.list) > maxLinearSearch {
		ms.indexByName = make(map[string]int, 2*len(ms.list))
		for i, other := range ms.list {
			ms.indexByName[string(text[other.from:other.nameEnd])] = i
		}
	}
	return false
}

// find returns the position in ms.list of the member with a name. The members' offsets refer to text.
func (ms *memberSet) find(text, name []byte) (i int, found bool) {
	if ms.indexByName != nil {
		i, found = ms.indexByName[string(name)]
		return i, found
	}
	i = slices.IndexFunc(ms.list, func(m memberSpan) bool { return bytes.Equal(text[m.from:m.nameEnd], name) })
	return i, i >= 0
}
