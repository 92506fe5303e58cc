package fetch

import (
	"bufio"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// maxWindow is the maximum zstd window size, as recommended for HTTP by RFC 8878.
const maxWindow = 8 << 20

// maxCodings bounds the decoders of one body, each of which takes memory. Senders normally use one.
const maxCodings = 3

// codings maps the supported content codings to their decoders.
var codings = map[string]func(io.Reader) (io.Reader, error){
	"gzip":    func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) },
	"x-gzip":  func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) },
	"deflate": inflate,
	"zstd": func(r io.Reader) (io.Reader, error) {
		return zstd.NewReader(
			r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow),
		)
	},
}

// unsupportedCodings lists the IANA-registered content codings that this package cannot decode. [ParseContentCodings]
// returns an error only for these. Like browsers, ParseContentCodings ignores unregistered names, such as utf-8, which
// some senders set by accident.
var unsupportedCodings = []string{"br", "compress", "x-compress", "dcb", "dcz", "exi", "pack200-gzip", "aes128gcm"}

// ErrCoding is wrapped by the error that [ParseContentCodings] returns for an unsupported content coding.
var ErrCoding = errors.New("expected gzip, deflate, zstd or identity")

// inflate decodes the deflate content coding. The standard requires a zlib wrapper, but some senders omit it, so raw
// deflate data is accepted too.
func inflate(r io.Reader) (io.Reader, error) {
	b := bufio.NewReader(r)
	// A zlib header names the compression method 8, and its two bytes form a multiple of 31 (RFC 1950).
	if head, err := b.Peek(2); err == nil && (head[0]&0x0f != 8 || (int(head[0])<<8|int(head[1]))%31 != 0) {
		return flate.NewReader(b), nil
	}
	return zlib.NewReader(b)
}

// ParseContentCodings parses Content-Encoding values and returns the codings in decoding order.
func ParseContentCodings(encodings []string) ([]string, error) {
	var list []string
	for _, line := range encodings {
		for name := range strings.SplitSeq(line, ",") {
			name = strings.ToLower(strings.TrimSpace(name))
			if slices.Contains(unsupportedCodings, name) {
				return nil, fmt.Errorf("its content-encoding is %q, %w", name, ErrCoding)
			}
			if codings[name] != nil {
				list = append(list, name)
			}
			if len(list) > maxCodings {
				return nil, fmt.Errorf("its content-encoding has more than %d codings, %w", maxCodings, ErrCoding)
			}
		}
	}

	slices.Reverse(list)
	return list, nil
}

// Decode returns a reader that decompresses r. list holds the content codings in the order returned by
// [ParseContentCodings]. The decoders borrow their memory from bodies, which may be nil.
func Decode(r io.Reader, bodies *js.Bodies, list ...string) io.Reader {
	for _, name := range list {
		r = &lazyDecoder{from: r, coding: name, bodies: bodies}
	}
	return r
}

// lazyDecoder is a reader that undoes one content coding.
type lazyDecoder struct {
	from   io.Reader
	coding string
	bodies *js.Bodies

	decoder       io.Reader // nil before the first read, and after the last
	releaseWindow func()    // nil unless a window is borrowed
	err           error     // what has ended the reading
}

// Read implements io.Reader. It creates the decoder lazily, because a decoder starts reading as soon as it is
// created.
func (d *lazyDecoder) Read(p []byte) (n int, err error) {
	if d.err != nil {
		return 0, d.err
	}

	if d.decoder == nil {
		err = d.start()
	}
	if err == nil {
		n, err = d.decoder.Read(p)
	}
	if err != nil {
		d.end(err)
	}
	return n, d.err
}

// start creates the decoder.
func (d *lazyDecoder) start() (err error) {
	from := d.from
	if d.coding == "zstd" { // the other codings need 32 KiB
		from = windowBorrower{d}
	}
	d.decoder, err = codings[d.coding](from)
	return err
}

// windowBorrower is the input of a zstd decoder. Any of its bytes can begin a frame with the largest window, which the
// decoder then allocates. So the window is borrowed as they arrive.
type windowBorrower struct{ *lazyDecoder }

// Read implements io.Reader.
func (w windowBorrower) Read(p []byte) (int, error) {
	n, err := w.from.Read(p)
	if n > 0 && w.releaseWindow == nil {
		var refusal error
		w.releaseWindow, refusal = w.bodies.Borrow(maxWindow)
		if refusal != nil {
			return 0, refusal
		}
	}
	return n, err
}

// end lets go of the decoder's memory, which the body's owner may otherwise keep until its request ends.
func (d *lazyDecoder) end(cause error) {
	d.err = d.wrap(cause)
	d.decoder = nil
	if d.releaseWindow != nil {
		d.releaseWindow()
	}
}

func (d *lazyDecoder) wrap(err error) error {
	if err == io.EOF { //nolint:errorlint // readers return io.EOF unwrapped
		return err
	}
	return fmt.Errorf("decode %s: %w", d.coding, err)
}

// decodedSource returns the decompressed body of a fetched response. A transport decodes only gzip, and only if it
// requested gzip itself, so the other cases are handled here. Partial content and bodies with an unsupported coding are
// left encoded and keep their Content-Encoding header.
func decodedSource(vm *js.VM, x *exchange) *source {
	resp := x.resp
	s := &source{r: resp.Body, size: resp.ContentLength, exchange: x}

	list, err := ParseContentCodings(resp.Header["Content-Encoding"])
	hasWholeBody := resp.StatusCode != http.StatusPartialContent && resp.StatusCode != http.StatusNotModified &&
		resp.Request.Method != http.MethodHead
	s.stillEncoded = err != nil

	if len(list) > 0 && hasWholeBody {
		s.r = Decode(s.r, vm.Bodies(), list...)
		s.size = -1 // unknown
		delete(resp.Header, "Content-Encoding")
		delete(resp.Header, "Content-Length")
	}
	return s
}
