package htmlrewriter

import (
	"fmt"
	"mime"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// charset converts between a document's encoding and the strings of scripts. The zero value is UTF-8.
type charset struct{ nonUTF8 encoding.Encoding }

// charsetOf returns the charset that a Content-Type names. The default is UTF-8.
func charsetOf(contentType string) (charset, error) {
	_, params, _ := mime.ParseMediaType(contentType) // a malformed type has no charset
	label := params["charset"]
	if label == "" {
		return charset{}, nil
	}

	e, err := htmlindex.Get(label)
	if err != nil {
		return charset{}, fmt.Errorf("the Content-Type has the unknown charset %q", label)
	}

	name, _ := htmlindex.Name(e) // cannot fail for an encoding from htmlindex
	switch {
	case name == "utf-8":
		return charset{}, nil
	case strings.HasPrefix(name, "utf-16"), name == "iso-2022-jp", name == "replacement":
		return charset{}, fmt.Errorf("the charset %q is not supported, because it is not compatible with ASCII", label)
	}
	return charset{e}, nil
}

func (c charset) decode(s string) string {
	switch {
	case c.nonUTF8 == nil && utf8.ValidString(s):
		return s
	case c.nonUTF8 == nil:
		return native.DecodeUTF8([]byte(s))
	}
	s, _ = c.nonUTF8.NewDecoder().String(s) // cannot fail: invalid bytes become U+FFFD
	return s
}

// encode converts s to the document's encoding. Unsupported characters become HTML character references.
func (c charset) encode(s string) string {
	if c.nonUTF8 != nil {
		// This cannot fail, because unsupported runes are escaped.
		s, _ = encoding.HTMLEscapeUnsupported(c.nonUTF8.NewEncoder()).String(s)
	}
	return s
}
