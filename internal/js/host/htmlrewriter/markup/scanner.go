package markup

import (
	"fmt"
	"io"

	"golang.org/x/net/html"
)

// token is a token as it was written. Its type is ErrorToken for an unfinished tag at the end of the input.
type token struct {
	kind html.TokenType
	raw  []byte
}

// scanner feeds html.Tokenizer, which blocks on a reader, with input that arrives in chunks, and needs no goroutine
// for it. A token for which the tokenizer has looked past the input so far is scanned again when there is more.
type scanner struct {
	buf     []byte
	pos     int // of the next token
	eof     bool
	limit   int64  // of a token's size
	rawTag  string // the element whose raw text comes next, such as script
	rescans int    // bytes rescanned, less the allowance for the input so far

	z   *html.Tokenizer // nil if it must be restarted at pos
	src window
}

// An unfinished token is scanned again only within this allowance, which keeps the work linear.
const (
	freeRescans    = 256 << 10
	rescansPerByte = 4
)

// window is what one tokenizer reads.
type window struct {
	prefix, rest []byte
	drained      bool
}

// Read implements [io.Reader].
func (w *window) Read(p []byte) (int, error) {
	from := &w.rest
	if len(w.prefix) > 0 {
		from = &w.prefix
	}
	if len(*from) == 0 {
		w.drained = true
		return 0, io.EOF
	}
	n := copy(p, *from)
	*from = (*from)[n:]
	return n, nil
}

// write adds input, which invalidates earlier tokens.
func (s *scanner) write(p []byte) {
	if s.pos > 0 {
		s.buf = s.buf[:copy(s.buf, s.buf[s.pos:])]
	}
	s.buf, s.pos, s.z = append(s.buf, p...), 0, nil
	s.rescans -= rescansPerByte * len(p)
}

// next returns the next token. Its raw is empty if that takes more input, or at the end.
func (s *scanner) next(allowCDATA bool) (token, error) {
	rest := s.buf[s.pos:]
	if len(rest) == 0 || s.z == nil && !s.eof && s.rescans+len(rest) > freeRescans {
		return token{}, nil
	}
	if s.z == nil {
		s.restart(rest)
	}
	s.z.AllowCDATA(allowCDATA)
	t := token{kind: s.z.Next(), raw: rest}
	if t.kind != html.ErrorToken {
		t.raw = rest[:len(s.z.Raw())]
	}
	if int64(len(t.raw)) > s.limit {
		return token{}, fmt.Errorf("a single tag, comment or text is larger than the %d bytes that a script may buffer (limit body)", s.limit)
	}
	if s.src.drained && !s.eof {
		s.rescans, s.z = s.rescans+len(rest), nil
		return token{}, nil
	}
	s.pos, s.rawTag = s.pos+len(t.raw), ""
	return t, nil
}

func (s *scanner) restart(rest []byte) {
	s.src = window{rest: rest}
	s.z = html.NewTokenizer(&s.src)
	if s.rawTag != "" { // only a start tag puts a tokenizer into this state
		s.src.prefix = []byte("<" + s.rawTag + ">")
		s.z.Next()
	}
}

// started must follow a start tag: whether raw text comes next depends on the element's namespace.
func (s *scanner) started(name string, rawText bool) {
	if rawText {
		s.rawTag = name
	} else if s.z != nil {
		s.z.NextIsNotRawText()
	}
}
