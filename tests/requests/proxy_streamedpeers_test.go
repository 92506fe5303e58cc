package requests

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// seenMessage is a request as an upstream has seen it, or a response as a client has.
type seenMessage struct {
	Start           string // the method and the target, or the status
	HTTP2           bool
	Header, Trailer http.Header
	Length          int64
	Body            string // a checksum
	Broken          bool   // reading the body has failed
}

// streamedRun is the client and the upstream of one case at one gateway.
type streamedRun struct {
	*streamedCase
	gateway *fixture.Gateway

	attempts    atomic.Int32
	allReceived chan struct{}    // closed when the upstream has all pieces of a body that does not end
	requests    chan seenMessage // one for each attempt that has reached an upstream
	stacks      chan string      // of the gateway's goroutines during the first of these attempts
}

func newStreamedRun(c *streamedCase, g *fixture.Gateway) *streamedRun {
	return &streamedRun{
		streamedCase: c,
		gateway:      g,
		allReceived:  make(chan struct{}),
		requests:     make(chan seenMessage, 10),
		stacks:       make(chan string, 1),
	}
}

// protocolsFor returns a set with only the given protocol.
func protocolsFor(protocol string) *http.Protocols {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!isHTTP2(protocol))
	protocols.SetUnencryptedHTTP2(protocol == plainHTTP2)
	protocols.SetHTTP2(protocol == tlsHTTP2)
	return protocols
}

// startStreamedUpstream returns the URL of a server that speaks only one protocol.
func startStreamedUpstream(t *testing.T, protocol string, handler http.HandlerFunc) string {
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = protocolsFor(protocol)
	server.EnableHTTP2 = protocol == tlsHTTP2
	t.Cleanup(server.Close)

	switch protocol {
	case plainHTTP1:
		server.Start()
		return server.URL
	case plainHTTP2:
		server.Start()
		return harness.Replace(server.URL, "http:", "h2c:")
	default:
		server.StartTLS()
		return server.URL
	}
}

func newStreamedTransport(t *testing.T, protocol string) *http.Transport {
	transport := &http.Transport{
		Protocols:       protocolsFor(protocol),
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// serve is the upstream.
func (run *streamedRun) serve(w http.ResponseWriter, r *http.Request) {
	isFirst := run.attempts.Add(1) == 1
	if isFirst {
		run.stacks <- goroutineStacks(run.gateway)
	}

	// Otherwise an HTTP/1.1 server discards the rest of the body before it responds.
	_ = http.NewResponseController(w).EnableFullDuplex()

	body, err := run.receive(w, r)
	seen := seenMessage{
		Start:  r.Method + " " + r.RequestURI,
		HTTP2:  r.ProtoMajor == 2,
		Header: r.Header.Clone(),
		Length: r.ContentLength,
		Body:   fixture.Checksum(body),
		Broken: err != nil,
	}
	if run.endsBody() {
		seen.Trailer = r.Trailer.Clone()
	}
	run.requests <- seen

	switch {
	case err != nil:
		panic(http.ErrAbortHandler)
	case isFirst && run.retry == retryAfterStatus:
		w.WriteHeader(http.StatusServiceUnavailable)
	case run.flow == flowTwoWay:
		run.writeTrailer(w)
	default:
		run.writeHeader(w)
		_, _ = w.Write(run.responseBody())
		run.writeTrailer(w)
	}
}

// goroutineStacks returns the stacks of a gateway, or else the error, for the failure message.
func goroutineStacks(g *fixture.Gateway) string {
	answer, err := harness.Get(g.Admin + "/debug/pprof/goroutine?debug=1")
	if err != nil {
		return err.Error()
	}
	return answer.Body
}

// receive reads as much of the request body as the flow wants, and echoes a two-way stream.
func (run *streamedRun) receive(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	var body bytes.Buffer
	if run.flow == flowTwoWay {
		run.writeHeader(w)
	}

	for _, sent := range run.pieces {
		piece := make([]byte, len(sent))
		n, err := io.ReadFull(r.Body, piece)
		body.Write(piece[:n])
		if err != nil {
			return body.Bytes(), err
		}

		if run.flow == flowTwoWay {
			_, _ = w.Write(piece)
			_ = http.NewResponseController(w).Flush()
		}
	}

	switch run.flow {
	case flowEarly:
		return body.Bytes(), nil
	case flowCancel:
		close(run.allReceived)
	}

	_, err := body.ReadFrom(r.Body)
	return body.Bytes(), err
}

func (run *streamedRun) writeHeader(w http.ResponseWriter) {
	header := w.Header()
	header.Set("Content-Type", run.contentType())
	header["X-A"] = []string{"1", "2"}

	switch run.ending {
	case endsByLength:
		header.Set("Content-Length", strconv.Itoa(len(run.responseBody())))
	case endsWithTrailer:
		header.Set("Trailer", "Grpc-Status")
	case endsWithHeader:
		header.Set("Grpc-Status", "5")
		if isHTTP2(run.upstream) {
			header["Content-Length"] = nil // gRPC servers send none
		}
	}
	w.WriteHeader(run.status)

	if run.ending == endsStream || run.hasResponseTrailer() {
		_ = http.NewResponseController(w).Flush()
	}
}

func (run *streamedRun) writeTrailer(w http.ResponseWriter) {
	switch run.ending {
	case endsWithTrailer:
		w.Header().Set("Grpc-Status", "0")
	case endsUnannounced:
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	}
}

// call is the client. It returns an empty message if it has canceled the request.
func (run *streamedRun) call(ctx context.Context, transport *http.Transport) (seenMessage, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	// The transport waits for a pending read of the body, even after a cancellation.
	body, upload := io.Pipe()
	context.AfterFunc(ctx, func() { _ = upload.CloseWithError(ctx.Err()) })

	req, err := run.newRequest(ctx, body)
	if err != nil {
		return seenMessage{}, err
	}

	echoed := make(chan struct{}, len(run.pieces))
	go run.send(ctx, upload, echoed, cancel)

	res, err := transport.RoundTrip(req)
	if run.flow == flowCancel && errors.Is(err, context.Canceled) {
		return seenMessage{}, nil
	}
	if err != nil {
		return seenMessage{}, err
	}
	defer res.Body.Close()

	return run.readResponse(res, echoed)
}

func (run *streamedRun) newRequest(ctx context.Context, body io.ReadCloser) (*http.Request, error) {
	site := run.gateway.Site
	if run.client == tlsHTTP2 {
		site = "https://" + tlsAddress(run.gateway)
	}

	req, err := http.NewRequestWithContext(ctx, run.method, site+"/"+run.name+"?q=1", nil)
	if err != nil {
		return nil, err
	}

	req.Host = "127.0.0.1" // without the port, in which the gateways differ
	req.Header = http.Header{"Content-Type": {run.contentType()}, "Te": {"trailers"}, "X-B": {"1", "2"}}
	req.ContentLength = -1
	req.TransferEncoding = []string{"chunked"}
	req.Body = body

	if run.announcedTrailer || run.unannouncedTrailer {
		req.Trailer = http.Header{}
	}
	if run.announcedTrailer {
		req.Trailer.Set("X-Announced", "yes")
	}
	if run.unannouncedTrailer {
		req.Body = lateTrailer{body, req.Trailer}
	}
	return req, nil
}

// lateTrailer is a body that adds a trailer at its end, when the header has been sent.
type lateTrailer struct {
	io.ReadCloser
	trailer http.Header
}

func (b lateTrailer) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		b.trailer.Set("X-Unannounced", "yes")
	}
	return n, err
}

// send writes the request body, and then ends it, leaves it open, or cancels the request.
func (run *streamedRun) send(ctx context.Context, upload io.WriteCloser, echoed <-chan struct{}, cancel func()) {
	await := func(event <-chan struct{}) {
		select {
		case <-event:
		case <-ctx.Done():
		}
	}

	for _, piece := range run.pieces {
		if _, err := upload.Write(piece); err != nil {
			return
		}
		if run.flow == flowTwoWay {
			await(echoed)
		}
	}

	if run.endsBody() {
		_ = upload.Close()
	}
	if run.flow == flowCancel {
		await(run.allReceived)
		cancel()
	}
}

// readResponse reads a response to its end, and reports each echo of a two-way stream.
func (run *streamedRun) readResponse(res *http.Response, echoed chan<- struct{}) (seenMessage, error) {
	var body bytes.Buffer
	if run.flow == flowTwoWay {
		for i, piece := range run.pieces {
			if _, err := io.CopyN(&body, res.Body, int64(len(piece))); err != nil {
				return seenMessage{}, fmt.Errorf("status %d, awaiting the echo of piece %d: %w", res.StatusCode, i, err)
			}
			echoed <- struct{}{}
		}
	}

	if _, err := body.ReadFrom(res.Body); err != nil {
		return seenMessage{}, fmt.Errorf("status %d, after %d bytes: %w", res.StatusCode, body.Len(), err)
	}

	res.Header.Del("Date")
	return seenMessage{
		Start:   strconv.Itoa(res.StatusCode),
		HTTP2:   res.ProtoMajor == 2,
		Header:  res.Header,
		Trailer: res.Trailer,
		Length:  res.ContentLength,
		Body:    fixture.Checksum(body.Bytes()),
	}, nil
}

// valuesOf returns all values of a header or a trailer.
func valuesOf(h http.Header, name string) string { return strings.Join(h[name], ",") }
