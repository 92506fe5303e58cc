package grpcweb

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"slices"
)

// quantum is the number of base64 characters that are decoded together.
const quantum = 4

var errNotBase64 = errors.New("the body of a grpc-web-text call is not padded base64")

// textWriter encodes each write with its own padding. A streaming encoder would hold back the end of a message.
type textWriter struct {
	out    io.Writer
	buffer []byte
}

// Write implements [io.Writer].
func (w *textWriter) Write(p []byte) (int, error) {
	w.buffer = base64.StdEncoding.AppendEncode(w.buffer[:0], p)
	if _, err := w.out.Write(w.buffer); err != nil {
		return 0, err
	}
	return len(p), nil
}

// textBody decodes a request body. Unlike [base64.NewDecoder], it allows padding in the middle, as gRPC-Web does.
type textBody struct {
	io.ReadCloser
	input   [4 << 10]byte
	pending int // how many characters at the start of input wait for the rest of their quantum
	decoded bytes.Buffer
	err     error // returned once decoded is empty
}

// Read implements [io.Reader].
func (b *textBody) Read(p []byte) (int, error) {
	for b.decoded.Len() == 0 {
		if b.err != nil {
			return 0, b.err
		}
		b.err = b.fill()
	}
	return b.decoded.Read(p)
}

// fill reads from the client once, and decodes all complete quanta.
func (b *textBody) fill() error {
	n, readErr := b.ReadCloser.Read(b.input[b.pending:])
	text := slices.DeleteFunc(b.input[:b.pending+n], func(c byte) bool { return c == '\r' || c == '\n' })

	for len(text) >= quantum {
		end := len(text) / quantum * quantum
		if padding := bytes.IndexByte(text[:end], '='); padding >= 0 {
			end = (padding/quantum + 1) * quantum
		}

		data, err := base64.StdEncoding.AppendDecode(b.decoded.AvailableBuffer(), text[:end])
		if err != nil {
			return errNotBase64
		}
		b.decoded.Write(data)
		text = text[end:]
	}

	b.pending = copy(b.input[:], text)
	if b.pending > 0 && errors.Is(readErr, io.EOF) {
		return errNotBase64
	}
	return readErr
}
