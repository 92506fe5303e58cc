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
type Reader struct {
	parts     *multipart.Reader
	partsRead int
	body      []byte
	delimiter string
}

// NewReader returns a reader for a body with the boundary of its [ContentType].
func NewReader(body []byte, boundary string) *Reader {
	return &Reader{parts: multipart.NewReader(bytes.NewReader(body), boundary), body: body, delimiter: "--" + boundary}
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
func (r *Reader) Next() (*Part, error) {
	raw, err := r.parts.NextRawPart()
	if errors.Is(err, io.EOF) && r.mayHideParts() {
		return nil, errors.New("the body has its boundary in a place where no part begins")
	}
	if err != nil {
		return nil, err
	}
	r.partsRead++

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

// mayHideParts reports whether an upstream may find more parts than r has read. Servers differ in what they take for a
// delimiter: one in the middle of the first line, after a bare line feed, or after the end of the form.
func (r *Reader) mayHideParts() bool {
	preamble, rest, found := bytes.Cut(r.body, []byte(r.delimiter))
	if !found {
		return false
	}
	if len(preamble) > 0 && !bytes.HasSuffix(preamble, []byte("\n")) {
		return true
	}

	// Each part ends with one delimiter.
	return bytes.Count(rest, []byte("\n"+r.delimiter))+bytes.Count(rest, []byte("\r"+r.delimiter)) > r.partsRead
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
