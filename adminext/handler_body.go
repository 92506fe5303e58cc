package adminext

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Limits on slow uploads. Caddy's admin server allows ten seconds for a whole request, too little for a module over a
// slow link, so the deadline is extended while bytes keep arriving.
const (
	uploadPause = 10 * time.Second // longest pause between two reads
	uploadGrace = 30 * time.Second // added to the time that the upload would take at uploadRate
	uploadRate  = 1 << 10          // minimum average rate, in bytes per second
)

// readBody reads the request body, up to the kind's size limit.
func readBody(w http.ResponseWriter, r *http.Request, kind *resource.Kind) ([]byte, error) {
	return readBodyUpTo(kind.MaxBody, tooLargeHints[kind.Name], w, r)
}

// readBodyUpTo reads a request body of at most limit bytes. If the body is larger, it returns an error whose message
// ends with tooLargeHint.
func readBodyUpTo(limit int64, tooLargeHint string, w http.ResponseWriter, r *http.Request) ([]byte, error) {
	tooLarge := resource.Errorf(resource.TooLarge, "the body is larger than %d bytes%s", limit, tooLargeHint)
	if r.ContentLength > limit {
		w.Header().Set("Connection", "close") // avoid draining the body
		return nil, tooLarge
	}

	controller := http.NewResponseController(w)
	body := http.MaxBytesReader(w, r.Body, limit)
	data, err := io.ReadAll(&deadlineReader{body: body, setDeadline: controller.SetReadDeadline, start: time.Now()})

	// The body has been read, so move the read deadline far ahead. If the deadline expired, net/http could cancel the
	// request while the change is being applied. Clearing the deadline would not work, because a Caddy site would then
	// reapply its read_body timeout. SetReadDeadline fails only if w does not support deadlines.
	_ = controller.SetReadDeadline(time.Now().Add(time.Hour))

	var overLimit *http.MaxBytesError
	switch {
	case errors.As(err, &overLimit):
		return nil, tooLarge
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, errorWithStatus(http.StatusRequestTimeout, resource.BadRequest, "timed out reading the body")
	case err != nil:
		return nil, &resource.Error{Code: resource.BadRequest, Message: "the body is incomplete", Err: err}
	}
	return data, nil
}

// tooLargeHints holds hints for the "body too large" error, by kind. Base64 makes the body larger than its content, so
// the hint states the limit on the content.
var tooLargeHints = map[string]string{
	"module": fmt.Sprintf("; module source is limited to %d MiB", resource.MaxModuleSize>>20),
}

// deadlineReader extends the deadline before each read, as long as the upload makes progress.
type deadlineReader struct {
	body        io.Reader
	setDeadline func(time.Time) error
	start       time.Time
	bytesRead   int64
}

func (r *deadlineReader) Read(b []byte) (int, error) {
	_ = r.setDeadline(r.nextDeadline(time.Now()))
	n, err := r.body.Read(b)
	r.bytesRead += int64(n)
	return n, err
}

// nextDeadline returns the deadline for a read that starts now.
func (r *deadlineReader) nextDeadline(now time.Time) time.Time {
	byPause := now.Add(uploadPause)
	byRate := r.start.Add(uploadGrace + time.Duration(r.bytesRead)*time.Second/uploadRate)
	if byRate.Before(byPause) {
		return byRate
	}
	return byPause
}
