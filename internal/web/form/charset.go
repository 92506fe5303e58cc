package form

import (
	"strings"
	"unicode"

	"golang.org/x/text/encoding/htmlindex"
)

// Charset says for which text a declared charset agrees with UTF-8, in which the gateway reads every body.
type Charset int

// The classes of charsets.
const (
	UTF8         Charset = iota // for all text; also the class of a message that declares none
	ASCIIBased                  // for ASCII, as Latin-1 does
	OtherCharset                // for none, as with UTF-16, UTF-7 and unknown charsets
)

// CharsetOf returns the class of the charset with a name such as utf8 or ISO-8859-1.
func CharsetOf(label string) Charset {
	switch strings.ToLower(label) {
	case "", "utf-8":
		return UTF8
	case "latin-1": // Python's name, which the index lacks
		return ASCIIBased
	}

	encoding, err := htmlindex.Get(label)
	if err != nil {
		return OtherCharset
	}
	switch name, _ := htmlindex.Name(encoding); name { // it has a name, since it is from the index
	case "utf-8":
		return UTF8
	case "utf-16le", "utf-16be", "iso-2022-jp", "replacement":
		return OtherCharset
	}
	return ASCIIBased
}

// AgreesWithUTF8 reports whether text means the same in the charset as in UTF-8.
func (c Charset) AgreesWithUTF8(text string) bool {
	if c == ASCIIBased {
		return !strings.ContainsFunc(text, func(char rune) bool { return char > unicode.MaxASCII })
	}
	return c == UTF8
}
