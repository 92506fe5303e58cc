package hook

import (
	"bufio"
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// maxWindow is the maximum zstd window size, as recommended for HTTP by RFC 8878.
const maxWindow = 8 << 20

// codings maps the supported content codings to their decoders.
var codings = map[string]func(io.Reader) (io.Reader, error){
	"gzip":    func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) },
	"x-gzip":  func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) },
	"deflate": inflate,
	"zstd": func(r io.Reader) (io.Reader, error) {
		return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
	},
}

// foreign lists the registered content codings that are not supported. Unregistered names, such as utf-8, are sender
// errors and are ignored, as browsers do.
var foreign = []string{"br", "compress", "x-compress", "dcb", "dcz", "exi", "pack200-gzip", "aes128gcm"}

// ErrCoding is the cause when a script reads a body with an unsupported content coding.
var ErrCoding = errors.New("expected gzip, deflate, zstd or identity")

// inflate decodes deflate with the zlib wrapper that the standard requires, or without it, as some senders omit it.
func inflate(r io.Reader) (io.Reader, error) {
	b := bufio.NewReader(r)
	if head, err := b.Peek(2); err == nil && (head[0]&0x0f != 8 || (int(head[0])<<8|int(head[1]))%31 != 0) {
		return flate.NewReader(b), nil
	}
	return zlib.NewReader(b)
}

// codingsOf parses Content-Encoding values and returns the codings in decoding order.
func codingsOf(encodings []string) ([]string, error) {
	var list []string
	for _, line := range encodings {
		for name := range strings.SplitSeq(line, ",") {
			name = strings.ToLower(strings.TrimSpace(name))
			if slices.Contains(foreign, name) {
				return nil, fmt.Errorf("its content-encoding is %q, %w", name, ErrCoding)
			}
			if codings[name] != nil {
				list = append(list, name)
			}
		}
	}
	slices.Reverse(list)
	return list, nil
}

// decode decodes a body according to its Content-Encoding values. It returns errLimit if any stage yields more than
// limit bytes.
func decode(raw []byte, encodings []string, limit int64, bodies *js.Bodies) ([]byte, error) {
	list, err := codingsOf(encodings)
	if err != nil || len(raw) == 0 {
		return raw, err
	}
	for _, name := range list {
		r, err := codings[name](bytes.NewReader(raw))
		if err == nil {
			raw, err = readAll(bodies.Reader(r), -1, limit)
			if c, ok := r.(interface{ Close() }); ok { // zstd
				c.Close()
			}
		}
		if errors.Is(err, errLimit) {
			return nil, err
		}
		if err != nil {
			return nil, fmt.Errorf("decode %s: %w", name, err)
		}
		raw = slices.Clip(raw)
	}
	return raw, nil
}

// decode is [decode] for the running hook.
func (f *frame) decode(raw []byte, encodings []string, limit int64) (data []byte, err error) {
	if len(encodings) == 0 {
		return raw, nil
	}
	bodies := f.vm.Bodies()
	f.vm.Blocking(func() {
		data, err = decode(raw, encodings, limit, bodies)
		bodies.Add(0) // the script has given up its turn
	})
	return data, err
}

// decoding is the streaming counterpart of decode.
type decoding struct {
	io.Reader
	coding string // "" once the decoder exists
}

// Read implements io.Reader. It creates the decoder lazily, because a decoder starts reading as soon as it is
// created.
func (d *decoding) Read(p []byte) (int, error) {
	if d.coding != "" {
		r, err := codings[d.coding](d.Reader)
		if err != nil {
			return 0, fmt.Errorf("decode %s: %w", d.coding, err)
		}
		d.Reader, d.coding = r, ""
	}
	return d.Reader.Read(p)
}
