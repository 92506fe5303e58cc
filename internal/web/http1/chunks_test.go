package http1_test

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

const unknownLength = -1

// The upstream gets the header that net/http writes, and the whole body, for all sizes and however the body arrives.
func TestChunksCarryTheBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		random := seedtest.Rand(3, 4)
		for i := range 200 {
			body := make([]byte, random.IntN(1<<random.IntN(18)))
			for i := range body {
				body[i] = byte(random.Uint32())
			}

			padding := random.IntN(1 << random.IntN(18))
			if i%2 == 0 { // the header leaves the buffer of 40 KiB a few bytes, or none
				padding = 40<<10 - 150 + i/2
			}
			prepare := func(from io.Reader) *http.Request {
				req := post(t, "http://up/", from, unknownLength)
				req.Header.Set("X-Padding", strings.Repeat("x", padding))
				return req
			}

			var source io.Reader = pausing{bytes.NewReader(body), random}
			if random.IntN(2) == 0 {
				source = iotest.DataErrReader(source) // the end comes with the last bytes
			}
			wire, gotBody := receiveChunked(t, prepare(source))

			var reference strings.Builder
			if err := prepare(bytes.NewReader(body)).Write(&reference); err != nil {
				t.Fatal(err)
			}
			wantHeader, _, _ := strings.Cut(reference.String(), "\r\n\r\n")
			if gotHeader, _, _ := strings.Cut(wire, "\r\n\r\n"); gotHeader != wantHeader {
				t.Fatalf("got the header %.200q, want %.200q", gotHeader, wantHeader)
			}
			if !bytes.Equal(gotBody, body) {
				t.Fatalf(
					"padding %d: got a body of %d bytes, want the %d that were sent",
					padding,
					len(gotBody),
					len(body),
				)
			}
		}
	})
}

// receiveChunked sends req, and returns the bytes that the upstream has read, and the body that they encode.
func receiveChunked(t *testing.T, req *http.Request) (wire string, body []byte) {
	var received strings.Builder
	rt := newPipeTransport(t, 0, func(c net.Conn) {
		parsed, err := http.ReadRequest(bufio.NewReader(io.TeeReader(c, &received)))
		if err == nil {
			body, err = io.ReadAll(parsed.Body)
		}
		if err != nil {
			t.Errorf("the upstream cannot read the request: %v", err)
			return
		}
		_, _ = io.WriteString(c, hi)
	})

	if _, err := fetchBody(rt, req); err != nil {
		t.Fatal(err)
	}
	return received.String(), body
}

// recordWrites returns a transport whose upstream never responds, and a channel with each write that it gets.
func recordWrites(t *testing.T) (http.RoundTripper, <-chan string) {
	writes := make(chan string, 10)
	rt := newPipeTransport(t, time.Minute, func(c net.Conn) {
		defer close(writes)

		buf := make([]byte, 1<<10)
		for n, err := c.Read(buf); err == nil; n, err = c.Read(buf) {
			writes <- string(buf[:n])
		}
	})
	return rt, writes
}

func TestShortChunkedRequestTakesOneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt, writes := recordWrites(t)
		_, _ = fetchBody(rt, post(t, "http://up/", strings.NewReader("hello"), unknownLength))

		const want = "\r\n\r\n5\r\nhello\r\n0\r\n\r\n"
		if got := <-writes; !strings.HasSuffix(got, want) {
			t.Errorf("the first write is %q, want it to end in %q", got, want)
		}
	})
}

// A chunk does not wait for the next, and a body that fails is not ended.
func TestChunksAreSentAsTheyArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt, writes := recordWrites(t)
		body, client := io.Pipe()
		result := make(chan error)
		go func() {
			_, err := fetchBody(rt, post(t, "http://up/", body, unknownLength))
			result <- err
		}()

		for _, message := range []string{"one", "two"} {
			began := time.Now()
			_, _ = io.WriteString(client, message)

			if got, want := <-writes, "3\r\n"+message+"\r\n"; !strings.HasSuffix(got, want) {
				t.Errorf("wrote %q, want it to end in %q", got, want)
			}
			if delay := time.Since(began); delay > 2*time.Millisecond {
				t.Errorf("%q was held back for %s, want at most 2ms", message, delay)
			}
		}

		failure := errors.New("the client has left")
		client.CloseWithError(failure)
		if err := <-result; !errors.Is(err, failure) {
			t.Errorf("got the error %v, want %v", err, failure)
		}
		if more, ok := <-writes; ok {
			t.Errorf("wrote %q after the body had failed, want nothing", more)
		}
	})
}
