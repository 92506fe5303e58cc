package llm

import (
	"compress/gzip"
	"errors"
	"io"
	"iter"
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/llmapi"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// statusClientClosed is what Caddy's reverse proxy writes after the client has left.
const statusClientClosed = 499

// meter reads the token counts of a response while it passes to the client.
type meter struct {
	httpwriter.Interceptor
	call             *call
	counts           responseCounts
	meteredElsewhere func() bool // reports whether another meter has read the provider's response; may be nil

	status       int
	size         int            // the bytes of the body so far
	countsReader io.WriteCloser // reads the counts from the body; nil unless the status is 2xx
	filtersBody  bool           // whether countsReader writes to the client, instead of getting a copy
}

func newMeter(w http.ResponseWriter, c *call, meteredElsewhere func() bool) *meter {
	m := &meter{call: c, meteredElsewhere: meteredElsewhere, counts: responseCounts{hasPrices: c.hasPrices}}
	m.ResponseWriter = w
	m.HeaderHook = m
	m.Body = (*meteredBody)(m)
	return m
}

// BeforeHeader starts to meter a successful response.
func (m *meter) BeforeHeader(status int) {
	if status < http.StatusOK {
		return
	}

	// The request will not be sent again, so its body can be freed.
	m.call.originalBody.Store(nil)
	m.call.body.Store(nil)

	m.status = status
	if status < http.StatusMultipleChoices && (m.meteredElsewhere == nil || !m.meteredElsewhere()) {
		m.chooseReader(m.Header())
	}
}

// chooseReader sets m.countsReader for a response with the header h. If the reader filters the body, it also adjusts h.
func (m *meter) chooseReader(h http.Header) {
	encoding := strings.ToLower(h.Get("Content-Encoding"))
	gzipped := encoding == "gzip" || encoding == "x-gzip"
	mediaType, _, _ := strings.Cut(strings.ToLower(h.Get("Content-Type")), ";")
	mediaType = strings.TrimSpace(mediaType)
	readable := gzipped || encoding == "" || encoding == "identity"

	events := &eventReader{counts: &m.counts, claims: m.call.eventClaims}
	switch {
	case readable && mediaType == "text/event-stream":
		m.countsReader = events
	case readable && (mediaType == "application/x-ndjson" || mediaType == "application/stream+json"):
		m.countsReader = &eventReader{counts: &m.counts, claims: m.call.eventClaims, isLineDelimited: true}
	default: // one JSON object, or media such as audio
		m.countsReader = m.newObjectReader(mediaType)
	}

	// If the client asked for a stream, the body may be server-sent events whatever its media type says. The sniffer
	// decides from the first bytes.
	if readable && m.call.wantsStream && mediaType != "text/event-stream" {
		m.countsReader = &sniffer{events: events, other: m.countsReader}
	}

	// If the gateway has added a request for usage, the client must not see the resulting chunk. The event reader then
	// writes the other events to the client itself, uncompressed.
	m.filtersBody = readable && m.call.wantsStream && m.call.hideUsage
	if m.filtersBody {
		h.Del("Content-Length")
		h.Del("Content-Encoding")
		events.client = m.ResponseWriter
	}

	if gzipped {
		m.countsReader = newInflater(m.countsReader)
	}
}

// newObjectReader prepares m.counts for a body that is one JSON object or media, and returns its reader, which
// estimates what it cannot parse.
func (m *meter) newObjectReader(mediaType string) *objectReader {
	isMedia := strings.HasPrefix(mediaType, "audio/") || strings.HasPrefix(mediaType, "image/")
	m.counts.binary = isMedia || m.call.kind == llmapi.Renders
	m.counts.awaitsUsage = !m.call.wantsStream
	return &objectReader{counts: &m.counts}
}

// meteredBody is a meter as the destination of the body.
type meteredBody meter

// Write implements [io.Writer].
func (m *meteredBody) Write(p []byte) (int, error) {
	err := (*meter)(m).count(p)
	if m.filtersBody { // the reader has written to the client
		return len(p), err
	}

	// A body that cannot be read is passed on all the same, and its usage is estimated.
	return m.ResponseWriter.Write(p)
}

// count reads a part of the body.
func (m *meter) count(p []byte) (err error) {
	m.size += len(p)
	if m.countsReader != nil && len(p) > 0 {
		_, err = m.countsReader.Write(p)
	}
	return err
}

func (m *meter) responded() bool { return m.status != 0 && m.status != statusClientClosed }

// end makes the reader process what is left of the body. If the body claims to be gzip but is not, its size gives the
// estimate.
func (m *meter) end() {
	if m.countsReader == nil {
		return
	}
	_ = m.countsReader.Close() // fails only if the client has left
	if z, ok := m.countsReader.(*inflater); ok && errors.Is(z.err, gzip.ErrHeader) {
		m.counts.outputEstimate = max(m.counts.outputEstimate, estimateTokens(m.size))
	}
}

// inflater is a writer that decompresses gzip. The decompressor pulls its input from a reader, so it runs as a
// coroutine that each Write resumes.
type inflater struct {
	dst    io.WriteCloser
	input  []byte
	wait   func(struct{}) bool // suspends the coroutine until the next Write; false after Close
	resume func() (struct{}, bool)
	stop   func()
	err    error
}

func newInflater(dst io.WriteCloser) *inflater {
	z := &inflater{dst: dst}
	z.resume, z.stop = iter.Pull(func(wait func(struct{}) bool) {
		z.wait = wait
		var plain io.Reader
		plain, z.err = gzip.NewReader(z)
		if z.err == nil {
			_, z.err = io.CopyBuffer(dst, plain, make([]byte, 4<<10)) //nolint:gosec // the readers keep a bounded part
		}
	})
	return z
}

// Read implements [io.Reader] for the decompressor.
func (z *inflater) Read(p []byte) (int, error) {
	for len(z.input) == 0 {
		if !z.wait(struct{}{}) {
			return 0, io.EOF
		}
	}
	n := copy(p, z.input)
	z.input = z.input[n:]
	return n, nil
}

// Write implements [io.Writer].
func (z *inflater) Write(p []byte) (int, error) {
	z.input = p
	z.resume()
	return len(p), z.err
}

// Close implements [io.Closer].
func (z *inflater) Close() error {
	z.stop()
	return z.dst.Close()
}
