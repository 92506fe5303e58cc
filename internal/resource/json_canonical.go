package resource

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// canonicalJSON writes valid JSON the one way that we store: without white space, with no escapes but
// those that JSON needs, and each key of an object once, at its first place and with its last value,
// which is what scripts see. The digits of numbers stay. The result is never longer than data.
func canonicalJSON(data []byte) []byte {
	c := canonicalizer{in: data, out: make([]byte, 0, len(data))}
	c.copyValue()
	return c.out
}

type canonicalizer struct {
	in  []byte // what is left
	out []byte
}

// peek skips white space and gives the character behind it.
func (c *canonicalizer) peek() byte {
	i := 0
	for c.in[i] == ' ' || c.in[i] == '\n' || c.in[i] == '\t' || c.in[i] == '\r' {
		i++
	}
	c.in = c.in[i:]
	return c.in[0]
}

// next takes the character that peek gives.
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
	default: // a number or a word
		end := 0
		for end < len(c.in) && c.in[end] > ' ' && c.in[end] != ',' && c.in[end] != ']' && c.in[end] != '}' {
			end++
		}
		c.out = append(c.out, first)
		c.out = append(c.out, c.in[:end]...)
		c.in = c.in[end:]
	}
}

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

// copyObject writes the members one behind the other, and puts them in order if a key came again.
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

		if members.add(c.out, m) {
			hasDuplicate = true
		}
	}
	c.next()
	if hasDuplicate {
		written := slices.Clone(c.out)
		c.out = c.out[:start+1]
		for i, m := range members.list {
			if i > 0 {
				c.out = append(c.out, ',')
			}
			c.out = append(c.out, written[m.from:m.to]...)
		}
	}
	c.out = append(c.out, '}')
}

// copyString writes what is left of a text whose first quote has been taken. A half of a surrogate pair,
// which no character stands for, stays an escape.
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

// copyUnicodeEscape writes the character of the escape whose \u has been taken.
func (c *canonicalizer) copyUnicodeEscape() {
	digits := c.in[:4]
	c.in = c.in[4:]
	r := parseHex4(digits)
	if utf16.IsSurrogate(r) {
		if bytes.HasPrefix(c.in, []byte(`\u`)) {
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
	quoted, _ := json.Marshal(string(r)) // it is a text
	c.out = append(c.out, quoted[1:len(quoted)-1]...)
}

// parseHex4 reads four digits.
func parseHex4(digits []byte) rune {
	r, _ := strconv.ParseUint(string(digits), 16, 16) // they are valid
	return rune(r)
}

// memberSpan is where a member of an object begins, where its name ends, and where its value does.
type memberSpan struct{ from, nameEnd, to int }

// memberSet are those of one object, each key once.
type memberSet struct {
	list        []memberSpan
	indexByName map[string]int // of keys in list, once there are more than few
}

const maxLinearSearch = 16

// add appends a member of text, or puts it where its key was, and tells whether that was there.
func (ms *memberSet) add(text []byte, m memberSpan) (replaced bool) {
	name := text[m.from:m.nameEnd]
	i, found := ms.indexByName[string(name)]
	if ms.indexByName == nil {
		i = slices.IndexFunc(ms.list, func(other memberSpan) bool { return bytes.Equal(text[other.from:other.nameEnd], name) })
		found = i >= 0
	}
	if found {
		ms.list[i] = m
		return true
	}
	ms.list = append(ms.list, m)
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
