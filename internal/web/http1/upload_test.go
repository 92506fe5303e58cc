package http1_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

// post returns a POST whose body is streamed.
func post(t *testing.T, url string, body io.Reader, length int64) *http.Request {
	req := request(t, "POST", url, "")
	req.Body, req.ContentLength = io.NopCloser(body), length
	return req
}

// newPipeTransport returns a transport whose upstream is in memory, for testing/synctest.
func newPipeTransport(t *testing.T, timeout time.Duration, serve func(net.Conn)) *http1.Transport {
	return newTransport(t, func(s *http.Transport) {
		s.ResponseHeaderTimeout = timeout
		s.DialContext = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go func() {
				defer far.Close()
				serve(far)
			}()
			return near, nil
		}
	})
}

// pausing reads in pieces of random size, and pauses before some of them.
type pausing struct {
	io.Reader
	random *rand.Rand
}

func (p pausing) Read(b []byte) (int, error) {
	time.Sleep(time.Duration(p.random.IntN(3)) * 500 * time.Microsecond)
	return p.Reader.Read(b[:min(len(b), 1+p.random.IntN(1<<p.random.IntN(17)))])
}

// The upstream gets the bytes that net/http writes, for all sizes and however the body arrives.
func TestUploadBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		random := seedtest.Rand(1, 2)
		for range 200 {
			body := make([]byte, 1+random.IntN(1<<random.IntN(18)))
			for i := range body {
				body[i] = byte(random.Uint32())
			}

			padding := strings.Repeat("x", random.IntN(1<<random.IntN(18)))
			prepare := func(from io.Reader) *http.Request {
				req := post(t, "http://up/", from, int64(len(body)))
				req.Header.Set("X-Padding", padding)
				return req
			}

			var want strings.Builder
			if err := prepare(strings.NewReader(string(body))).Write(&want); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, want.Len())
			rt := newPipeTransport(t, 0, func(c net.Conn) {
				_, _ = io.ReadFull(c, got)
				_, _ = io.WriteString(c, hi)
			})
			_, err := fetchBody(rt, prepare(pausing{strings.NewReader(string(body)), random}))
			if err != nil || string(got) != want.String() {
				t.Fatalf("a header of %d bytes and a body of %d differ; error %v", len(padding), len(body), err)
			}
		}
	})
}

// A body that is there is sent in one write with the header. One that is slow is sent as it arrives.
func TestUploadWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		writes := make(chan string)
		rt := newPipeTransport(t, 0, func(c net.Conn) {
			buf := make([]byte, 1<<20)
			for n, err := c.Read(buf); err == nil; n, err = c.Read(buf) {
				writes <- string(buf[:n])
				if buf[n-1] == '!' {
					_, _ = io.WriteString(c, hi)
				}
			}
		})

		send := func(body io.Reader, length int) {
			if _, err := fetchBody(rt, post(t, "http://up/", body, int64(length))); err != nil {
				t.Error(err)
			}
		}

		expect := func(suffix string) {
			if got := <-writes; !strings.HasSuffix(got, suffix) {
				t.Errorf("wrote %.200q, want it to end in %.20q", got, suffix)
			}
		}

		whole := strings.Repeat("x", 32<<10) + "!"
		go send(iotest.HalfReader(strings.NewReader(whole)), len(whole))
		expect("\r\n\r\n" + whole)

		body, client := io.Pipe()
		go send(body, 3)
		expect("\r\n\r\n")
		for _, piece := range []string{"a", "b", "!"} {
			_, _ = io.WriteString(client, piece)
			expect(piece)
		}

		_ = client.Close()
		synctest.Wait()
	})
}

// response_header_timeout starts when the body has been sent.
func TestUploadTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := newPipeTransport(t, time.Second, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) })
		body, client := io.Pipe()
		time.AfterFunc(time.Minute, func() {
			_, _ = io.WriteString(client, "late")
			_ = client.Close()
		})
		start := time.Now()
		_, err := fetchBody(rt, post(t, "http://up/", body, 4))
		if took := time.Since(start); !errors.Is(err, context.DeadlineExceeded) || took != time.Minute+time.Second {
			t.Errorf("error %v after %s", err, took)
		}
	})
}

// A body that fails or has the wrong length gives the error of net/http.
func TestUploadBodyErrors(t *testing.T) {
	url := upstream(t, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) })
	tooLarge := &http.MaxBytesError{Limit: 2}
	for want, body := range map[string]io.Reader{
		tooLarge.Error():                     io.MultiReader(strings.NewReader("ab"), iotest.ErrReader(tooLarge)),
		"ContentLength=4 with Body length 2": strings.NewReader("ab"),
		"ContentLength=4 with Body length 6": strings.NewReader("abcdef"),
	} {
		_, err := fetchBody(newTransport(t, nil), post(t, url, body, 4))
		if err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("POST with a bad body = %v, want an error that ends with %q", err, want)
		}
		if wraps := errors.Is(err, tooLarge); wraps != (want == tooLarge.Error()) {
			t.Errorf("%s: the error %v wraps the MaxBytesError: %t, want %t", want, err, wraps, !wraps)
		}
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

// The response arrives although the upload cannot end, and its connection is not used again.
func TestEarlyResponse(t *testing.T) {
	for scheme, listen := range upstreams {
		for _, name := range []string{"the client stalls", "the upstream stalls", "the upstream closes"} {
			t.Run(name+"/"+scheme, func(t *testing.T) {
				if name == "the upstream closes" && runtime.GOOS != "linux" {
					t.Skip("the reset may discard the response")
				}
				t.Parallel()

				url := listen(t, func(c net.Conn) {
					if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
						_, _ = io.WriteString(c, hi)
					}
					if name != "the upstream closes" {
						<-t.Context().Done()
					}
				})

				var body io.Reader = endless{}
				if name == "the client stalls" {
					r, w := io.Pipe()
					defer w.Close()
					body = r
				}

				rt := newTransport(t, nil)
				for _, req := range []*http.Request{post(t, url, body, 1<<40), request(t, "POST", url, "")} {
					if got, err := fetchBody(rt, req); got != "hi" || err != nil {
						t.Errorf("got %q, %v", got, err)
					}
				}
			})
		}
	}
}

// An upstream may respond while it reads: neither direction waits for the other to end.
func TestUploadEchoed(t *testing.T) {
	for scheme, listen := range upstreams {
		url := listen(t, func(c net.Conn) {
			req, err := http.ReadRequest(bufio.NewReader(c))
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
			_, _ = io.Copy(httputil.NewChunkedWriter(c), req.Body)
			_, _ = io.WriteString(c, "0\r\n\r\n")
		})

		const size = 16 << 20 // more than the sockets buffer
		got, err := fetchBody(newTransport(t, nil), post(t, url, io.LimitReader(endless{}, size), size))
		if len(got) != size || err != nil {
			t.Errorf("%s: got %d bytes, %v", scheme, len(got), err)
		}
	}
}

// An upload that has sent nothing holds one buffer, whatever length it announces.
func TestStalledUploadMemory(t *testing.T) {
	const uploads = 50
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}

	synctest.Test(t, func(t *testing.T) {
		rt := newPipeTransport(t, 0, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) })
		body, client := io.Pipe()
		before := heap()
		var running sync.WaitGroup
		for range uploads {
			running.Go(func() { _, _ = fetchBody(rt, post(t, "http://up/", body, 1<<20)) })
		}

		time.Sleep(time.Second)
		if each := (heap() - before) / uploads; each > 70<<10 {
			t.Errorf("each upload holds %d bytes", each)
		}
		_ = client.Close()
		running.Wait()
	})
}
