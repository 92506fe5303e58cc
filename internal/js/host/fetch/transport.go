package fetch

import (
	"bufio"
	"compress/gzip"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

// maxIdleConns limits the idle connections in each of a transport's two pools. Scripts may call any number of hosts.
const maxIdleConns = 256

// transport sends the requests that go to no service, on connections that all scripts share.
type transport struct {
	plain   *http1.Transport // for http URLs, because it takes less processor time; nil on a fake network
	general *http.Transport  // for https URLs, which may use HTTP/2, and for what plain cannot send
}

// newTransport returns a transport that connects with dialer, or through fake if that is not nil.
func newTransport(dialer *net.Dialer, fake Network) *transport {
	general := &http.Transport{
		DialContext:            dialer.DialContext,
		ForceAttemptHTTP2:      true,
		MaxIdleConns:           maxIdleConns,
		MaxIdleConnsPerHost:    32,
		IdleConnTimeout:        90 * time.Second,
		TLSHandshakeTimeout:    10 * time.Second,
		ExpectContinueTimeout:  time.Second,
		MaxResponseHeaderBytes: maxHeader,
		HTTP2:                  &http.HTTP2Config{MaxReceiveBufferPerStream: memory.Process.Window()},
	}
	if fake != nil { // package http1 can pool only real sockets
		DialThrough(general, fake)
		return &transport{general: general}
	}

	settings := general.Clone()
	settings.MaxIdleConns = 0 // as a limit for both pools, it would leave every request to general
	plain := http1.New(settings, general)
	plain.LimitIdleConns(maxIdleConns)
	return &transport{plain: plain, general: general}
}

// close closes the idle connections.
func (t *transport) close() {
	t.general.CloseIdleConnections()
	if t.plain != nil {
		t.plain.Close()
	}
}

// RoundTrip implements [http.RoundTripper].
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	switch {
	case t.plain == nil || r.URL.Scheme != "http":
		return t.general.RoundTrip(r)
	case http1.WouldRequestGzip(r):
		return roundTripWithGzip(t.plain, r)
	}
	return t.plain.RoundTrip(r)
}

// roundTripWithGzip asks for a gzip response and decodes it, as [http.Transport] does. Package http1 would pass the
// request on to that.
func roundTripWithGzip(plain *http1.Transport, r *http.Request) (*http.Response, error) {
	asking := *r // a RoundTripper must not change its request
	asking.Header = make(http.Header, len(r.Header)+1)
	maps.Copy(asking.Header, r.Header)
	asking.Header["Accept-Encoding"] = []string{"gzip"}

	resp, err := plain.RoundTrip(&asking)
	if err != nil {
		return nil, err
	}
	resp.Request = r

	if resp.ContentLength != 0 && strings.EqualFold(resp.Header.Get("Content-Encoding"), "gzip") {
		resp.Body = &gzipBody{ReadCloser: resp.Body}
		resp.ContentLength = -1
		resp.Uncompressed = true
		delete(resp.Header, "Content-Encoding")
		delete(resp.Header, "Content-Length")
	}
	return resp, nil
}

// gzipDecoder is a gzip reader with the buffer for its input.
type gzipDecoder struct {
	gzip.Reader
	input bufio.Reader
}

// gzipDecoders saves allocating about 45 KB for each response.
var gzipDecoders = sync.Pool{New: func() any { return new(gzipDecoder) }}

// gzipBody decompresses the body of a response. Close may run during a Read, so only Read touches the decoder.
type gzipBody struct {
	io.ReadCloser
	decoder *gzipDecoder // nil before the first read, and after the last
	err     error        // what has ended the reading
}

// Read implements [io.Reader].
func (b *gzipBody) Read(p []byte) (n int, _ error) {
	if b.err != nil {
		return 0, b.err
	}

	if b.decoder == nil {
		b.decoder = gzipDecoders.Get().(*gzipDecoder)
		b.decoder.input.Reset(b.ReadCloser)
		b.err = b.decoder.Reset(&b.decoder.input) // reads the gzip header
	}
	if b.err == nil {
		n, b.err = b.decoder.Read(p)
	}

	if b.err != nil {
		b.decoder.input.Reset(nil) // or the pool would keep the request alive
		gzipDecoders.Put(b.decoder)
		b.decoder = nil
	}
	return n, b.err
}
