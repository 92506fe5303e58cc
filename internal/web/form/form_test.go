package form_test

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/web/form"
)

const refused = "(refused)"

func TestBoundary(t *testing.T) {
	for _, tt := range []struct{ params, boundary, forwarded string }{
		{`boundary=abc`, "abc", ""},
		{`boundary="a/b"; x="; y=z/"`, "a/b", ""},
		{`boundary=a/b.c`, "a/b.c", `boundary="a/b.c"`},
		{`Boundary=--=_Part_1 ; x="; y=z/"`, "--=_Part_1", `Boundary="--=_Part_1" ; x="; y=z/"`},
		{`boundary=a:(b)?;`, "a:(b)?", `boundary="a:(b)?";`},
		{`type=text/xml; boundary=a`, "a", `type="text/xml"; boundary="a"`},
		{`boundary=a/b; boundary=c`, refused, ""},
		{`boundary=a; boundary*=utf-8''b`, refused, ""},
		{`boundary=a; BOUNDARY*0=b`, refused, ""},
		{`boundary=a; charset=utf-7; charset*=utf-8''utf-8`, refused, ""},
		{`boundary=a,application/json`, refused, ""},
		{`boundary=a/b boundary=c`, refused, ""},
		{`boundary=a/b"c"`, refused, ""},
		{`boundary=a/\b`, refused, ""},
		{`boundary="a`, refused, ""},
	} {
		const media = form.Multipart + "; "
		h := http.Header{"Content-Type": {media + tt.params}}
		contentType, err := form.ContentTypeOf(h)
		got := refused
		if err == nil {
			got = contentType.Boundary
			contentType.AddQuotes(h)
		}

		if got != tt.boundary {
			t.Errorf("%s: got the boundary %s, want %s", tt.params, got, tt.boundary)
		}
		if got, want := h.Get("Content-Type"), media+cmp.Or(tt.forwarded, tt.params); got != want {
			t.Errorf("%s: forwarded as %s, want %s", tt.params, got, want)
		}
	}
}

func TestPartHeaders(t *testing.T) {
	const field = "form-data; name=a"
	for header, want := range map[string]string{
		field + `; filename="b (1).png"; filename*=utf-8''b%20(1).png`: "a|b (1).png",
		field + `; filename*=UTF-8''%C3%A9,@=.png`:                     "a|é,@=.png",
		field + `; filename=my café[2].png`:                            "a|my café[2].png",
		field + `; filename="; name*=b"`:                               "a|; name*=b",
		field + "\r\nContent-Type: text/plain; charset=ISO-8859-1":     "a|",
		field + "\r\nContent-Type: ":                                   "a|",
		field + "; filename=b\r\nContent-Type: a/b; charset=utf-16":    "a|b",

		field + `; filename=(1); name=b`:                            refused,
		field + `; filename=(1) name=b`:                             refused,
		field + `; filename=(1)"; name=b; x="`:                      refused,
		field + `; name*=utf-8''b`:                                  refused,
		field + `[b]`:                                               refused,
		field + "\r\nContent-Disposition: form-data; name=b":        refused,
		field + "\r\nContent-Transfer-Encoding: base64":             refused,
		field + "\r\nContent-Type: text/plain; charset=utf-16le":    refused,
		field + "\r\nContent-Type: text/plain; charset=utf-16le; ?": refused,
		"attachment; name=a":                                        refused,
		"form-data":                                                 refused,
	} {
		body := "--B\r\nContent-Disposition: " + header + "\r\n\r\n1\r\n--B--\r\n"
		got := refused
		if part, err := form.NewReader([]byte(body), "B").Next(); err == nil && part.CheckUnambiguous() == nil {
			got = part.Name + "|" + part.FileName
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", header, got, want)
		}
	}
}

func TestHiddenParts(t *testing.T) {
	const (
		part = "--B\r\nContent-Disposition: form-data; name=a\r\n\r\n1"
		end  = "\r\n--B--\r\n"
	)
	for body, isValid := range map[string]bool{
		part + "\r\n" + part + end:          true,
		"--B--\r\n":                         true,
		"a preamble\r\n" + part + end + "x": true,
		part + " has --B in a line" + end:   true,

		"x" + part + "\r\n" + part + end: false,
		part + "\n" + part + end:         false,
		part + "\r" + part + end:         false,
		part + "\r\n--Bx" + end:          false,
		part + end + part + end:          false,
	} {
		reader := form.NewReader([]byte(body), "B")
		var err error
		for err == nil {
			_, err = reader.Next()
		}
		if errors.Is(err, io.EOF) != isValid {
			t.Errorf("%q: got %v, want valid: %t", body, err, isValid)
		}
	}
}

func TestCharsetOf(t *testing.T) {
	for want, labels := range map[form.Charset][]string{
		form.UTF8:         {"", "UTF-8", "utf8"},
		form.ASCIIBased:   {"US-ASCII", "ascii", "ISO-8859-1", "ISO8859-1", "latin-1", "windows-1252", "GBK"},
		form.OtherCharset: {"utf-16", "UTF-16BE", "utf-32", "utf-7", "ibm037", "iso-2022-jp", "hz-gb-2312"},
	} {
		for _, label := range labels {
			if got := form.CharsetOf(label); got != want {
				t.Errorf("CharsetOf(%q) = %d, want %d", label, got, want)
			}
		}
	}
}
