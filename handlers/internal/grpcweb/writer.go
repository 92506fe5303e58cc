package grpcweb

import (
	"bytes"
	"encoding/binary"
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// trailerFlag is the first byte of the frame that has the trailers.
const trailerFlag = 0x80

// writer translates a gRPC response. Any other passes unchanged.
type writer struct {
	httpwriter.Interceptor
	format string
	isText bool

	announced []string    // the values of the header Trailer
	trailers  http.Header // with names in lower case; nil unless the response is gRPC
	metadata  http.Header // the upstream's header if it has the status, and the client needs it in the frame
}

func newWriter(w http.ResponseWriter, format string, isText bool) *writer {
	out := &writer{format: format, isText: isText}
	out.ResponseWriter = w
	out.HeaderHook = out
	return out
}

// BeforeHeader is the hook of [httpwriter.Interceptor].
func (w *writer) BeforeHeader(status int) {
	h := w.Header()
	media, _ := splitType(h.Get("Content-Type"))
	if status != http.StatusOK || media != nativeType {
		return
	}

	if w.isText {
		h.Set("Content-Type", textType+w.format)
		w.Body = &textWriter{out: w.ResponseWriter}
	} else {
		h.Set("Content-Type", binaryType+w.format)
	}

	w.announced = h["Trailer"]
	h.Del("Trailer")
	h.Del("Content-Length")

	// A call that fails at once has its status in the header, which a page of another origin cannot read.
	w.trailers = http.Header{}
	for _, key := range [...]string{"Grpc-Status", "Grpc-Message", "Grpc-Status-Details-Bin"} {
		w.takeTrailer(key)
	}
}

// takeTrailer moves an entry of the header map to w.trailers, so that net/http does not send it.
func (w *writer) takeTrailer(key string) {
	if values := w.Header()[key]; len(values) > 0 {
		name := strings.ToLower(strings.TrimPrefix(key, http.TrailerPrefix))
		w.trailers[name] = values
		delete(w.Header(), key)
	}
}

// writeTrailers ends a gRPC response with a frame that has its trailers, if there are any.
func (w *writer) writeTrailers() {
	if w.trailers == nil {
		return
	}

	for name := range strings.SplitSeq(strings.Join(w.announced, ","), ",") {
		w.takeTrailer(http.CanonicalHeaderKey(strings.TrimSpace(name)))
	}
	for key := range w.Header() {
		if strings.HasPrefix(key, http.TrailerPrefix) {
			w.takeTrailer(key)
		}
	}
	if len(w.trailers) == 0 {
		return
	}
	w.copyMetadata()

	var lines bytes.Buffer
	_ = w.trailers.Write(&lines) // a buffer cannot fail
	frame := binary.BigEndian.AppendUint32([]byte{trailerFlag}, uint32(lines.Len()))
	_, _ = w.Write(append(frame, lines.Bytes()...)) // it fails only if the client has left
}
