package http1_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

// An upstream rejects a chunked upload and closes. Its response counts, even if the write fails before that is read.
func TestResponseAfterFailedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			_, _ = io.CopyN(io.Discard, server, 1000)
			_ = client.SetWriteDeadline(time.Now())
			time.Sleep(time.Millisecond)
			_, _ = io.WriteString(server, "HTTP/1.1 413 Content Too Large\r\nContent-Length: 3\r\n\r\nbig")
		}()
		defer time.Sleep(time.Second)

		settings := &http.Transport{
			DialContext: func(context.Context, string, string) (net.Conn, error) { return client, nil },
		}
		req, err := http.NewRequestWithContext(
			t.Context(), http.MethodPost, "http://upstream.test",
			io.NopCloser(strings.NewReader(strings.Repeat("x", 100_000))),
		)
		if err != nil {
			t.Fatal(err)
		}

		res, err := http1.New(settings, settings).Send(req, new(http1.Attempt))
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if body, err := io.ReadAll(res.Body); res.StatusCode != http.StatusRequestEntityTooLarge ||
			string(body) != "big" {
			t.Errorf("got %d %q, %v", res.StatusCode, body, err)
		}
	})
}

// retaining fails, and keeps the request, as the goroutine of an HTTP/2 stream does.
type retaining struct{ req *http.Request }

func (r *retaining) RoundTrip(req *http.Request) (*http.Response, error) {
	r.req = req
	return nil, io.ErrUnexpectedEOF
}

func TestHeaderMayBeModifiedAfterSend(t *testing.T) {
	req, err := http.NewRequestWithContext(
		t.Context(), http.MethodPost, "http://upstream.test", io.NopCloser(strings.NewReader("chunked")),
	)
	if err != nil {
		t.Fatal(err)
	}

	req.Header.Set("Attempt", "1")
	var other retaining
	//nolint:bodyclose // there is none
	if _, err := http1.New(new(http.Transport), &other).Send(req, new(http1.Attempt)); err == nil {
		t.Fatal("no error")
	}

	req.Header.Set("Attempt", "2")
	if got := other.req.Header.Get("Attempt"); got != "1" {
		t.Errorf("the first attempt has the header of attempt %q", got)
	}
}
