package form

import (
	"bytes"
	"errors"
	"io"
	"mime/multipart"
	"net/http"
	"strings"
)

// Reader reads the parts of a multipart form.
type Reader struct{ parts *multipart.Reader }

// NewReader returns a reader for a body with the boundary of its [ContentType].
func NewReader(body []byte, boundary string) Reader {
	return Reader{multipart.NewReader(bytes.NewReader(body), boundary)}
}

// Part is a field of a multipart form. Reading it gives the content as it was sent.
type Part struct {
	io.Reader

	Header      http.Header
	Name        string
	FileName    string // with any directory that the client has sent
	HasFileName bool   // also if it is empty, as for a file input without a file

	disposition string // usually form-data
}

// Next returns the next part, or [io.EOF] itself after the last one. The error for a truncated body may wrap it.
func (r Reader) Next() (*Part, error) {
	raw, err := r.parts.NextRawPart()
	if err != nil {
		return nil, err
	}

	header := http.Header(raw.Header)
	disposition, params, _, err := parseHeader(header.Get("Content-Disposition"), isPlainFileName)
	name, hasName := params["name"]
	if err != nil || !hasName {
		return nil, errors.New("a part of the body has no name")
	}

	part := &Part{Reader: raw, Header: header, Name: name, disposition: disposition}
	part.FileName, part.HasFileName = params["filename"]
	return part, nil
}

// CheckUnambiguous returns an error if an upstream may skip the part, or read another name or content. The error's text
// can follow the name of the field.
func (p *Part) CheckUnambiguous() error {
	if p.disposition != "form-data" || len(p.Header["Content-Disposition"]) != 1 {
		return errors.New("must have one Content-Disposition, of the type form-data")
	}

	switch strings.ToLower(strings.Join(p.Header["Content-Transfer-Encoding"], ",")) {
	case "", "binary", "8bit", "7bit":
	default: // some upstreams decode it, others do not
		return errors.New("must not have a Content-Transfer-Encoding")
	}

	if p.FileName != "" { // a file is not decoded
		return nil
	}
	// Some upstreams decode a field by its own charset. Latin-1 passes, because Java clients declare it for any text.
	contentType, err := ContentTypeOf(p.Header)
	declared := strings.ToLower(strings.Join(p.Header["Content-Type"], ","))
	mayHideCharset := err != nil && strings.Contains(declared, "charset")
	if mayHideCharset || contentType.Charset == OtherCharset {
		return errors.New("must have the charset UTF-8")
	}
	return nil
}
