package hook

import (
	"errors"
	"io"
	"net/http"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// SendPendingResponse sends the Response that a hook returned, unless the script has already streamed it. Call it last,
// after releasing the VM, because both reading the Response's body and writing to the client can block. It returns an
// error if the response was truncated, whether here or earlier while the script was streaming it.
func (s *Scope) SendPendingResponse() error {
	answer := s.pendingResponse
	upload := s.upload
	err := s.truncatedBy
	s.pendingResponse = nil

	// upload is the wrapper that KeepBodyCopy has put around the request body. If no one has replaced it, remove it
	// again.
	if upload != nil && s.r.Body == io.ReadCloser(upload) {
		s.r.Body = upload.ReadCloser
		upload = nil
	}
	if upload != nil {
		defer upload.stopReading()
	}

	if !s.headerWritten || (answer != nil && answer.IsInMemory()) {
		// Let the upload finish first, because many clients stop sending once they have the whole response.
		upload.awaitBuffered(true /* untilPause */)
	}

	switch {
	case answer == nil:
	case answer.Socket != nil: // an upgraded WebSocket
		return s.tunnel(answer.Socket)
	case s.responseWatch != nil:
		err = s.sendWatchedAnswer(answer)
	default:
		err = s.sendAnswer(answer)
	}

	// The upload would end when the handler returns. If background work is still reading it, send the client the
	// response now, and then wait for the rest of the upload.
	responded := err == nil && s.headerWritten
	hasBackgroundWork := upload != nil && upload.workDone != nil
	if responded && upload.isPending() && hasBackgroundWork {
		_ = http.NewResponseController(s.w).Flush() // flushing may be unsupported
		upload.awaitBuffered(false /* untilPause */)
	}
	return err
}

// sendAnswer sends a Response without using the VM. Its body, if any, must not be one that the script generates.
func (s *Scope) sendAnswer(answer *fetch.Answer) error {
	if answer.Body == nil {
		s.writeEmpty(answer.Status)
		return nil
	}
	defer func() { _ = answer.Body.Close() }() // Read reports the errors that matter

	// While the upload continues, parts of a streamed response may depend on parts of the request that are still to
	// come.
	duplex := s.upload.isPending() && !answer.IsInMemory()
	if duplex && answer.EchoesRequestBody() {
		// The response echoes the request body, so the client may need a 100 Continue, which must precede the response
		// header. An empty read makes net/http send it. An error can be ignored, because the next read returns it
		// again.
		_, _ = s.upload.Read(nil)
	}

	s.writeHeaderWithLength(answer.Status, answer.Size)
	var dst io.Writer = &sizedBody{w: s.w, left: answer.Size}
	if answer.Size < 0 || duplex {
		dst = FlushingWriter{s.w}
	}
	if watch := s.responseWatch; watch != nil {
		watch.client = dst
		dst = watch
	}

	buf := sendBuffers.Get().(*sendBuffer)
	defer sendBuffers.Put(buf)
	n, err := io.CopyBuffer(dst, answer.Body, buf[:])
	switch {
	case errors.Is(err, http.ErrBodyNotAllowed): // the status or method allows no body
		return nil
	case err != nil:
		return err
	case n < answer.Size && s.r.Method != http.MethodHead:
		return io.ErrUnexpectedEOF
	}

	httpmsg.WriteTrailers(s.w, answer.Trailer())
	return nil
}

type sendBuffer [32 << 10]byte

var sendBuffers = sync.Pool{New: func() any { return new(sendBuffer) }}

// sizedBody writes a body of known size, and flushes every part but the last, because the next one may take long. It
// also hides net/http's ReadFrom, which sends the first 512 bytes separately and allocates a buffer for the rest.
type sizedBody struct {
	w    http.ResponseWriter
	left int64
}

func (b *sizedBody) Write(p []byte) (int, error) {
	b.left -= int64(len(p))
	if b.left > 0 {
		return FlushingWriter{b.w}.Write(p)
	}
	return b.w.Write(p)
}

// writeEmpty sends a response without a body. If the request body is still arriving, it sets Content-Length: 0, so that
// the client knows that the response is complete even though the handler keeps reading.
func (s *Scope) writeEmpty(status int) {
	const unknownLength = -1
	if s.upload.isPending() && s.r.Method != http.MethodHead {
		s.writeHeaderWithLength(status, 0)
	} else {
		s.writeHeaderWithLength(status, unknownLength)
	}
}
