package fetch

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
)

// Magic numbers of compression formats. A script that sets Content-Encoding may have compressed the body itself, or may
// expect the runtime to compress it, as Cloudflare Workers does. The first bytes of the body distinguish the two cases.
const (
	gzipMagic     = "\x1f\x8b"
	zstdMagic     = "\x28\xb5\x2f\xfd"
	zstdSkippable = "\x2a\x4d\x18" // bytes 1 to 3 of a zstd skippable frame; byte 0 varies
)

// gzipWriters holds idle compressors. Creating one takes longer than compressing a small body.
var gzipWriters = sync.Pool{New: func() any { return gzip.NewWriter(io.Discard) }}

// encoder makes a response body consistent with its Content-Encoding, by compressing the body or removing the header if
// necessary. Any change to the Answer's Header or Size happens before the first call of emit.
type encoder struct {
	answer *Answer
	vm     *js.VM
	emit   func([]byte) error

	head       []byte // the first bytes, buffered until there are enough to detect the format
	decided    bool
	compressor *gzip.Writer // nil if the body is passed through unchanged, or has ended
	compressed bytes.Buffer
	release    func() // returns the compressor's memory; nil unless that is borrowed
}

// write encodes the chunk p and passes the result to e.emit. The compressor is flushed after every chunk, so that
// server-sent events are not delayed. last marks the end of the body.
func (e *encoder) write(p []byte, last bool) error {
	if !e.decided {
		p = append(e.head, p...)
		// Wait for more if the bytes so far cannot show whether the body starts with gzipMagic.
		if !last && (len(p) == 0 || string(p) == gzipMagic[:1]) {
			e.head = p
			return nil
		}
		e.chooseEncoding(p)
	}

	if e.compressor != nil {
		if err := e.accountForCompressor(last); err != nil {
			return err
		}
		p = e.compress(p, last)
	}
	if len(p) == 0 {
		return nil
	}
	return e.emit(p)
}

// accountForCompressor borrows the compressor's memory before the first chunk of a stream, and returns it at the last.
// A body in one piece borrows nothing, because no client can make it keep its compressor.
func (e *encoder) accountForCompressor(last bool) (err error) {
	isBorrowed := e.release != nil
	switch {
	case last && isBorrowed:
		e.release()
	case !last && !isBorrowed:
		bodies := e.vm.Bodies()
		e.vm.RunBlocking(func() { e.release, err = bodies.BorrowForCall(stream.CompressorSize) })
	}
	return err
}

// compress returns the compressed form of the chunk p, which is valid until the next call. last ends the gzip stream.
func (e *encoder) compress(p []byte, last bool) []byte {
	e.compressed.Reset()
	e.vm.RunOutsideCPULimit(len(p), func() {
		// Errors are ignored, because writing to a bytes.Buffer cannot fail.
		_, _ = e.compressor.Write(p)
		if last {
			_ = e.compressor.Close()
		} else {
			_ = e.compressor.Flush()
		}
	})

	if last {
		e.compressor.Reset(io.Discard) // or the pool would keep e and its VM alive
		gzipWriters.Put(e.compressor)
		e.compressor = nil
	}
	return e.compressed.Bytes()
}

// chooseEncoding decides from head, the start of the body, whether to pass the body through, to drop its
// Content-Encoding or to compress it.
func (e *encoder) chooseEncoding(head []byte) {
	e.decided = true
	a := e.answer
	coding := strings.ToLower(strings.Join(a.Header["Content-Encoding"], ","))
	isGzip := coding == "gzip" || coding == "x-gzip"

	switch {
	case isGzip && bytes.HasPrefix(head, []byte(gzipMagic)): // the script has compressed the body
	case a.encodingHeaderCopied, !isGzip && isText(head), coding == "zstd" && cannotBeZstd(head):
		// The body is not compressed, and should not be: the header was only copied from the replaced response, or it
		// names a coding that this package cannot produce.
		delete(a.Header, "Content-Encoding")
	case isGzip:
		e.compressor = gzipWriters.Get().(*gzip.Writer)
		e.compressor.Reset(&e.compressed)
		a.Size = -1 // the compressed size is unknown
	}
}

// isText reports whether head, the start of a body, looks like plain text and therefore is not compressed.
func isText(head []byte) bool {
	const sample = 256
	// These two cases can look like text but be compressed: a single byte may be an empty Brotli stream, and "x^" is a
	// valid zlib header.
	if len(head) == 1 || string(head) == "x^" {
		return false
	}

	for i, r := range string(head[:min(len(head), sample)]) {
		// The sample may end in the middle of a character.
		mayBeTruncated := i > utf8.UTFMax && i > min(len(head), sample)-utf8.UTFMax
		invalid := r == utf8.RuneError && !mayBeTruncated
		control := r < ' ' && r != '\t' && r != '\n' && r != '\r'
		if invalid || control {
			return false
		}
	}
	return true
}

// declaresContentEncoding reports whether the Content-Encoding in h names a known content coding, even an unsupported
// one, for which parsing fails. It returns false for status 206, whose body is only a fragment of the encoded data.
func declaresContentEncoding(status int, h http.Header) bool {
	list, err := ParseContentCodings(h["Content-Encoding"])
	return status != http.StatusPartialContent && (err != nil || len(list) > 0)
}

// cannotBeZstd reports whether head, the start of a body, is long enough to show that it begins no Zstandard frame.
func cannotBeZstd(head []byte) bool {
	return len(head) >= 4 && string(head[:4]) != zstdMagic && string(head[1:4]) != zstdSkippable
}
