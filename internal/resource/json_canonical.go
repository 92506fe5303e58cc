package resource

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// respell writes valid JSON the one way that we store: without white space, with no escapes but
// those that JSON needs, and each key of an object once, at its first place and with its last value,
// which is what scripts see. The digits of numbers stay. The result is never longer than data.
func respell(data []byte) []byte {
	s := speller{in: data, out: make([]byte, 0, len(data))}
	s.value()
	return s.out
}

type speller struct {
	in  []byte // what is left
	out []byte
}

// peek skips white space and gives the character behind it.
func (s *speller) peek() byte {
	i := 0
	for s.in[i] == ' ' || s.in[i] == '\n' || s.in[i] == '\t' || s.in[i] == '\r' {
		i++
	}
	s.in = s.in[i:]
	return s.in[0]
}

// next takes the character that peek gives.
func (s *speller) next() byte {
	c := s.peek()
	s.in = s.in[1:]
	return c
}

func (s *speller) value() {
	switch c := s.next(); c {
	case '{':
		s.object()
	case '[':
		s.list()
	case '"':
		s.text()
	default: // a number or a word
		end := 0
		for end < len(s.in) && s.in[end] > ' ' && s.in[end] != ',' && s.in[end] != ']' && s.in[end] != '}' {
			end++
		}
		s.out = append(append(s.out, c), s.in[:end]...)
		s.in = s.in[end:]
	}
}

func (s *speller) list() {
	s.out = append(s.out, '[')
	if s.peek() == ']' {
		s.next()
	} else {
		for s.value(); s.next() == ','; s.value() {
			s.out = append(s.out, ',')
		}
	}
	s.out = append(s.out, ']')
}

// object writes the members one behind the other, and puts them in order if a key came again.
func (s *speller) object() {
	start := len(s.out)
	s.out = append(s.out, '{')
	var all members
	again := false
	for s.peek() != '}' {
		if s.next() == ',' {
			s.next()
		} // and with it the quote of the name
		if len(all.list) > 0 {
			s.out = append(s.out, ',')
		}
		m := piece{from: len(s.out)}
		s.text()
		m.name = len(s.out)
		s.next() // the colon
		s.out = append(s.out, ':')
		s.value()
		m.to = len(s.out)
		again = all.add(s.out, m) || again
	}
	s.next()
	if again {
		before := slices.Clone(s.out)
		s.out = s.out[:start+1]
		for i, m := range all.list {
			if i > 0 {
				s.out = append(s.out, ',')
			}
			s.out = append(s.out, before[m.from:m.to]...)
		}
	}
	s.out = append(s.out, '}')
}

// text writes what is left of a text whose first quote has been taken. A half of a surrogate pair,
// which no character stands for, stays an escape.
func (s *speller) text() {
	s.out = append(s.out, '"')
	for {
		i := 0
		for s.in[i] != '"' && s.in[i] != '\\' {
			i++
		}
		s.out = append(s.out, s.in[:i]...)
		c := s.in[i]
		s.in = s.in[i+1:]
		if c == '"' {
			s.out = append(s.out, '"')
			return
		}
		c = s.in[0]
		s.in = s.in[1:]
		switch c {
		case 'u':
			s.escape()
		case '/':
			s.out = append(s.out, '/')
		default:
			s.out = append(s.out, '\\', c)
		}
	}
}

// escape writes the character of the escape whose \u has been taken.
func (s *speller) escape() {
	digits := s.in[:4]
	s.in = s.in[4:]
	r := unhex(digits)
	if utf16.IsSurrogate(r) {
		if bytes.HasPrefix(s.in, []byte(`\u`)) {
			if both := utf16.DecodeRune(r, unhex(s.in[2:6])); both != utf8.RuneError {
				s.in = s.in[6:]
				s.out = utf8.AppendRune(s.out, both)
				return
			}
		}
		s.out = append(append(s.out, `\u`...), bytes.ToLower(digits)...)
		return
	}
	if r >= ' ' && r != '"' && r != '\\' {
		s.out = utf8.AppendRune(s.out, r)
		return
	}
	quoted, _ := json.Marshal(string(r)) // it is a text
	s.out = append(s.out, quoted[1:len(quoted)-1]...)
}

// unhex reads four digits.
func unhex(digits []byte) rune {
	r, _ := strconv.ParseUint(string(digits), 16, 16) // they are valid
	return rune(r)
}

// piece is where a member of an object begins, where its name ends, and where its value does.
type piece struct{ from, name, to int }

// members are those of one object, each key once.
type members struct {
	list  []piece
	place map[string]int // of keys in list, once there are more than few
}

const few = 16

// add appends a member of text, or puts it where its key was, and tells whether that was there.
func (ms *members) add(text []byte, m piece) (again bool) {
	name := text[m.from:m.name]
	i, found := ms.place[string(name)]
	if ms.place == nil {
		i = slices.IndexFunc(ms.list, func(o piece) bool { return bytes.Equal(text[o.from:o.name], name) })
		found = i >= 0
	}
	if found {
		ms.list[i] = m
		return true
	}
	ms.list = append(ms.list, m)
	if ms.place != nil {
		ms.place[string(name)] = len(ms.list) - 1
	} else if len(ms.list) > few {
		ms.place = make(map[string]int, 2*len(ms.list))
		for i, o := range ms.list {
			ms.place[string(text[o.from:o.name])] = i
		}
	}
	return false
}
