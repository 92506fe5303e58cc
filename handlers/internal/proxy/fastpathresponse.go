package proxy

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// WriteResponse copies an upstream's response to the client, including its trailers, and closes the body. After an
// error, the response is incomplete.
func WriteResponse(w http.ResponseWriter, res *http.Response) error {
	announcedTrailers := len(res.Trailer)
	writeResponseHeader(w, res)

	err := copyBody(w, res)
	res.Body.Close() //nolint:errcheck // it was read
	if err != nil {
		return err
	}

	if len(res.Trailer) > 0 {
		writeTrailers(w, res.Trailer, announcedTrailers)
	}
	return nil
}

// writeResponseHeader writes the status and the end-to-end headers of an upstream's response, adds Via, and announces
// its trailers.
func writeResponseHeader(w http.ResponseWriter, res *http.Response) {
	header := w.Header()
	delete(header, "Server") // only the upstream's Server header is sent
	header["Via"] = append(header["Via"], viaHeader(res.ProtoMajor, res.ProtoMinor))
	copyEndToEndHeaders(header, res.Header)

	if len(res.Trailer) > 0 {
		names := make([]string, 0, len(res.Trailer))
		for name := range res.Trailer {
			names = append(names, name)
		}
		header.Add("Trailer", strings.Join(names, ", "))
	}

	if _, hasType := header["Content-Type"]; hasType || !isStreamed(res) {
		w.WriteHeader(res.StatusCode)
		return
	}
	header["Content-Type"] = nil // prevents sniffing if the body arrives before the header is flushed
	w.WriteHeader(res.StatusCode)
	if header["Content-Type"] == nil { // an outer writer may have set one, which encode has yet to send
		delete(header, "Content-Type") // logs show what was sent
	}
}

// writeTrailers sends the trailers after the body. announced is the number of trailers that the header has named.
func writeTrailers(w http.ResponseWriter, trailers http.Header, announced int) {
	//nolint:errcheck // without it, net/http could send a length instead of trailers
	http.NewResponseController(w).Flush()

	// net/http needs a prefix if the upstream has sent trailers that it had not announced.
	prefix := ""
	if len(trailers) != announced {
		prefix = http.TrailerPrefix
	}
	header := w.Header() // a caching writer returns a different map once the status is written
	for name, values := range trailers {
		for _, v := range values {
			header.Add(prefix+name, v)
		}
	}
}

// copyBody copies a response body, and flushes every write of a streamed one.
func copyBody(w http.ResponseWriter, res *http.Response) error {
	var dst io.Writer = w
	if isStreamed(res) {
		flusher := &flushWriter{w: w}
		// Flush the header from another goroutine, so that the client gets it even if the body is slow to start.
		timer := time.AfterFunc(0, flusher.flushHeader)
		defer func() {
			timer.Stop()
			flusher.end()
		}()
		dst = flusher
	}

	buf := newCopyBuffer()
	defer buf.release()

	for {
		n, err := res.Body.Read(buf.bytes())
		if n > 0 {
			if _, err := dst.Write(buf.bytes()[:n]); err != nil {
				return fmt.Errorf("writing: %w", err)
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("reading: %w", err)
		}
		buf.adapt(n)
	}
}

// isStreamed reports whether the client needs each part of a response as soon as it arrives.
func isStreamed(res *http.Response) bool {
	return res.ContentLength < 0 || request.IsStream(res.Header)
}

// flushWriter flushes after every write.
type flushWriter struct {
	w    http.ResponseWriter
	mu   sync.Mutex
	done bool
}

// flushHeader sends the header, unless the response has already ended.
func (f *flushWriter) flushHeader() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.done {
		http.NewResponseController(f.w).Flush() //nolint:errcheck // the next write reports the error
	}
}

func (f *flushWriter) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.done = true
}

// Write implements [io.Writer].
func (f *flushWriter) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.w.Write(p)
	http.NewResponseController(f.w).Flush() //nolint:errcheck // the next write reports the error
	return n, err
}
