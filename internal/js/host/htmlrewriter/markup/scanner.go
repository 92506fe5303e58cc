package markup

import (
	"fmt"
	"io"

	"golang.org/x/net/html"
)

// token is an HTML token with its original bytes. kind is ErrorToken for an unfinished tag at the end of the input.
type token struct {
	kind html.TokenType
	raw  []byte
}

// scanner tokenizes input that arrives in chunks. html.Tokenizer expects a blocking reader, which would require a
// goroutine. Instead, if the tokenizer reaches the end of the available input, scanner discards the current token and
// scans it again when more input has arrived.
type scanner struct {
	buf            []byte
	pos            int // offset of the next token in buf
	eof            bool
	limit          int64  // maximum size of a token, in bytes
	rawTag         string // the name of the element just opened, if its content is raw text, as in <script>
	rescannedBytes int    // bytes scanned again, minus rescansPerByte for each input byte; limited by freeRescans

	tokenizer *html.Tokenizer // nil if a new tokenizer must be started at pos
	src       window
}

// To keep the total work linear, the scanner rescans at most freeRescans bytes, plus rescansPerByte for each byte of
// input. When this budget is used up, it waits for more input before retrying an unfinished token.
const (
	freeRescans    = 256 << 10
	rescansPerByte = 4
)

// window is the reader that feeds one html.Tokenizer. It yields prefix, a start tag that [scanner.restart] may supply,
// and then rest, the buffered input. It sets drained if the tokenizer reads past the end, which means that the current
// token may be incomplete.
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

// write appends p to the input. It reuses s.buf, so the raw bytes of previously returned tokens become invalid.
func (s *scanner) write(p []byte) {
	if s.pos > 0 {
		s.buf = s.buf[:copy(s.buf, s.buf[s.pos:])]
	}
	s.buf = append(s.buf, p...)
	s.pos = 0
	s.tokenizer = nil
	s.rescannedBytes -= rescansPerByte * len(p)
}

// next returns the next token. It returns the zero token if more input is needed or the input has ended. allowCDATA
// makes it read <![CDATA[…]]> as text, which is correct within SVG and MathML.
func (s *scanner) next(allowCDATA bool) (token, error) {
	rest := s.buf[s.pos:]
	// A new tokenizer would scan all of rest again. If that exceeds the budget, wait for more input.
	postponeRescan := s.tokenizer == nil && !s.eof && s.rescannedBytes+len(rest) > freeRescans
	if len(rest) == 0 || postponeRescan {
		return token{}, nil
	}

	if s.tokenizer == nil {
		s.restart(rest)
	}
	s.tokenizer.AllowCDATA(allowCDATA)
	next := token{kind: s.tokenizer.Next(), raw: rest}
	if next.kind != html.ErrorToken {
		next.raw = rest[:len(s.tokenizer.Raw())]
	}

	if int64(len(next.raw)) > s.limit {
		return token{}, fmt.Errorf(
			"a single tag, comment or text is larger than the %d bytes that a script may buffer (limit body)", s.limit,
		)
	}

	// The token may continue in input that has not arrived yet.
	if s.src.drained && !s.eof {
		s.rescannedBytes += len(rest)
		s.tokenizer = nil
		return token{}, nil
	}

	s.pos += len(next.raw)
	s.rawTag = ""
	return next, nil
}

// restart starts a new tokenizer on rest.
func (s *scanner) restart(rest []byte) {
	s.src = window{rest: rest}
	s.tokenizer = html.NewTokenizer(&s.src)
	if s.rawTag != "" { // repeat the start tag, which is the only way to put the tokenizer into raw text mode
		s.src.prefix = []byte("<" + s.rawTag + ">")
		s.tokenizer.Next()
	}
}

// setRawTextAfterTag must be called after each start tag to tell the scanner whether raw text follows. The tokenizer
// cannot decide that itself, because it does not know the element's namespace: <title> holds raw text in HTML, but not
// in SVG.
func (s *scanner) setRawTextAfterTag(name string, rawText bool) {
	if rawText {
		s.rawTag = name
	} else if s.tokenizer != nil {
		s.tokenizer.NextIsNotRawText()
	}
}
