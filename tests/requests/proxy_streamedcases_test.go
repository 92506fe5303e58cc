package requests

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
)

// The protocols of clients and upstreams.
const (
	plainHTTP1 = "http1"
	plainHTTP2 = "h2c"
	tlsHTTP1   = "http1-tls"
	tlsHTTP2   = "http2-tls"
)

// How a client and an upstream take turns.
const (
	flowUpload = "upload"  // the upstream responds after the whole body
	flowTwoWay = "two-way" // the client awaits the echo of each piece before it sends the next
	flowCancel = "cancel"  // the client leaves instead of ending the body
	flowEarly  = "early"   // the upstream responds while the client pauses
)

// How an upstream ends its response.
const (
	endsByLength    = "length"
	endsStream      = "stream"
	endsWithTrailer = "trailer"
	endsUnannounced = "unannounced trailer"
	endsWithHeader  = "trailers-only" // as a gRPC call that fails at once
)

// Why a first attempt fails.
const (
	retryAfterRefusal = "refused connection"
	retryAfterStatus  = "retryOn"
)

var (
	streamedClients   = []string{plainHTTP1, plainHTTP2, tlsHTTP2}
	streamedUpstreams = []string{plainHTTP1, plainHTTP2, tlsHTTP1, tlsHTTP2}

	// streamedScenarios are each tried with every pair of protocols. The other fields of a case are random.
	streamedScenarios = []streamedCase{
		{flow: flowUpload},
		{flow: flowUpload, unannouncedTrailer: true},
		{flow: flowUpload, announcedTrailer: true, unannouncedTrailer: true},
		{flow: flowUpload, grpc: true},
		{flow: flowUpload, retry: retryAfterStatus},
		{flow: flowTwoWay},
		{flow: flowCancel},
		{flow: flowEarly},
	}

	// streamedRound is the number of cases that cover all scenarios and protocols.
	streamedRound = len(streamedScenarios) * len(streamedClients) * len(streamedUpstreams)
)

// streamedCase is one request with a body of unknown length, and the upstream's response to it.
type streamedCase struct {
	name             string // of its route and its service
	client, upstream string // protocols
	flow             string
	retry            string // why the first attempt fails, if it does
	balanced         bool   // the service has a `proxy` object

	method             string
	grpc               bool
	pieces             [][]byte
	announcedTrailer   bool
	unannouncedTrailer bool

	status int
	ending string
}

// newStreamedCase generates the case with the number n.
func newStreamedCase(random *rand.Rand, n int) *streamedCase {
	c := streamedScenarios[n%len(streamedScenarios)]
	pair := n / len(streamedScenarios)

	c.name = fmt.Sprint("case-", n)
	c.client = streamedClients[pair%len(streamedClients)]
	c.upstream = streamedUpstreams[pair/len(streamedClients)%len(streamedUpstreams)]
	c.balanced = random.IntN(2) == 0

	if c.retry == "" { // retryOn does not resend gRPC calls
		c.grpc = c.grpc || random.IntN(3) == 0
		c.retry = oneOf(random, "", "", retryAfterRefusal)
	}

	c.chooseRequest(random)
	c.chooseResponse(random)
	return &c
}

func (c *streamedCase) chooseRequest(random *rand.Rand) {
	c.method = http.MethodPost
	if !c.grpc {
		c.method = oneOf(random, "POST", "POST", "PUT", "PATCH", "GET", "DELETE", "PROPFIND", "REPORT")
	}

	if random.IntN(6) == 0 {
		c.unannouncedTrailer = true
	}
	if random.IntN(12) == 0 {
		c.announcedTrailer = true
	}

	// For other methods, net/http drops an empty body if its end comes soon enough, so the framing would vary.
	expectsBody := slices.Contains([]string{"POST", "PUT", "PATCH"}, c.method)
	mayBeEmpty := expectsBody && c.flow == flowUpload
	if mayBeEmpty && random.IntN(6) == 0 {
		return
	}

	for range oneOf(random, 1, 1, 2, 3, 5) {
		c.pieces = append(c.pieces, randomPiece(random))
	}
}

func (c *streamedCase) chooseResponse(random *rand.Rand) {
	switch {
	case c.grpc && c.flow == flowTwoWay:
		c.status = http.StatusOK
		c.ending = oneOf(random, endsWithTrailer, endsUnannounced)
	case c.grpc:
		c.status = http.StatusOK
		c.ending = oneOf(random, endsWithTrailer, endsUnannounced, endsWithHeader)
	case c.flow == flowTwoWay:
		c.status = http.StatusOK
		c.ending = oneOf(random, endsStream, endsWithTrailer)
	default:
		c.status = oneOf(random, http.StatusOK, http.StatusCreated, http.StatusRequestEntityTooLarge)
		c.ending = oneOf(random, endsByLength, endsStream, endsWithTrailer)
	}
}

// randomPiece returns a few bytes, or about as many as one of the proxy's buffers holds.
func randomPiece(random *rand.Rand) []byte {
	size := oneOf(random, 1, 100, 1<<10, 2<<10, 2<<10, 4<<10, 4<<10, 32<<10, 40<<10, 100<<10)
	if size > 1 {
		size += oneOf(random, -1, 0, 1, -random.IntN(20))
	}

	piece := make([]byte, size)
	for i := range piece {
		piece[i] = byte(random.Uint32())
	}
	return piece
}

func oneOf[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

// String describes the case for a failure message.
func (c *streamedCase) String() string {
	var sizes []int
	for _, piece := range c.pieces {
		sizes = append(sizes, len(piece))
	}

	described := *c
	described.pieces = nil
	return fmt.Sprintf("%+v with pieces of %v bytes", described, sizes)
}

// requestBody returns all that the client sends.
func (c *streamedCase) requestBody() []byte { return bytes.Join(c.pieces, nil) }

// responseBody returns all that the upstream sends.
func (c *streamedCase) responseBody() []byte {
	switch {
	case c.ending == endsWithHeader:
		return nil
	case c.flow == flowTwoWay:
		return c.requestBody()
	case c.flow == flowEarly:
		return []byte("that is enough")
	default:
		return append([]byte("got "), c.requestBody()...)
	}
}

// endsBody reports whether the client sends its body to the end.
func (c *streamedCase) endsBody() bool { return c.flow == flowUpload || c.flow == flowTwoWay }

func (c *streamedCase) hasResponseTrailer() bool {
	return c.ending == endsWithTrailer || c.ending == endsUnannounced
}

func (c *streamedCase) contentType() string {
	if c.grpc {
		return "application/grpc"
	}
	return "application/octet-stream"
}

func isHTTP2(protocol string) bool { return protocol == plainHTTP2 || protocol == tlsHTTP2 }
