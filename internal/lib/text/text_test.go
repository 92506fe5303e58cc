package text

import (
	"bytes"
	"testing"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

func TestDecode(t *testing.T) {
	const sample = "name: Zoë 😀\r\n\tlast line"
	encoded := func(data []byte, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}

	little := encoded(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes([]byte(sample)))
	big := encoded(unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder().Bytes([]byte(sample)))
	for name, file := range map[string]string{
		"UTF-8":                 sample,
		"UTF-8 with a mark":     "\ufeff" + sample,
		"UTF-16":                little,
		"UTF-16, big end first": big,
	} {
		if got, err := DecodeToUTF8([]byte(file)); err != nil || string(got) != sample {
			t.Errorf("%s: DecodeToUTF8 = %q, %v, want %q", name, got, err, sample)
		}
	}

	const (
		notUTF8  = "this is not valid UTF-8; save the file as UTF-8"
		notUTF16 = "this is not valid UTF-16; save the file as UTF-8"
		zero     = "this has a zero byte, like UTF-32 or UTF-16 without a byte order mark; save the file as UTF-8"
	)
	inUTF32 := func(order utf32.Endianness) string {
		return encoded(utf32.UTF32(order, utf32.UseBOM).NewEncoder().Bytes([]byte(sample)))
	}
	for name, tt := range map[string]struct{ file, want string }{
		"Windows-1252": {
			encoded(charmap.Windows1252.NewEncoder().Bytes([]byte("# ok\n# für"))), "line 2: " + notUTF8,
		},
		"Windows-1252 after a mark": {"\ufeff\nf\xfcr", "line 2: " + notUTF8},
		"bytes":                     {"\x89PNG\r\n\x1a\n\x00", "line 1: " + notUTF8},
		"a certificate": {
			"\x30\x82\x01\x74\x30\x82",
			"line 1: this is not text, but looks like a certificate or a key in DER or PKCS #12; save it as PEM",
		},
		"UTF-16 without a mark":   {little[2:], "line 1: " + zero},
		"the same, big end first": {big[2:], "line 1: " + zero},
		"UTF-32":                  {inUTF32(utf32.LittleEndian), "line 1: " + zero},
		"UTF-32, big end first":   {inUTF32(utf32.BigEndian), "line 1: " + zero},
		"half a character":        {little[:len(little)-1], "line 2: " + notUTF16},
		"half a surrogate":        {"\xff\xfe\x3d\xd8a\x00", "line 1: " + notUTF16},
	} {
		if got, err := DecodeToUTF8([]byte(tt.file)); err == nil || err.Error() != tt.want {
			t.Errorf("%s: DecodeToUTF8 = %q, %v, want the error %q", name, got, err, tt.want)
		}
	}

	if got, err := DecodeToUTF8([]byte("\ufffd")); err != nil || string(got) != "\ufffd" {
		t.Errorf("DecodeToUTF8 of U+FFFD in UTF-8 = %q, %v, want it unchanged", got, err)
	}
	if got, err := DecodeToUTF8(nil); err != nil || len(got) != 0 {
		t.Errorf("DecodeToUTF8(nil) = %q, %v, want empty text", got, err)
	}
}

// FuzzDecode: what comes out is text, and is its own text.
func FuzzDecode(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00"))
	f.Add([]byte("a\x00\x00\xd8"))
	f.Add([]byte("\ufeffé"))
	f.Fuzz(func(t *testing.T, data []byte) {
		got, err := DecodeToUTF8(data)
		if err != nil {
			return
		}
		if !utf8.Valid(got) || bytes.IndexByte(got, 0) >= 0 {
			t.Errorf("%q is no text", got)
		}
	})
}
