package upstream

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// A read that outlives its attempt sets the trailers of the source while the next attempt iterates over its own.
func TestTrailersChangeOnlyAtTheEndOfTheirAttempt(t *testing.T) {
	for _, resend := range []string{"none", "by the transport", "by the exchange"} {
		for _, buffered := range []bool{false, true} {
			src := httptest.NewRequestWithContext(
				t.Context(), http.MethodPost, "/", io.MultiReader(strings.NewReader("body")),
			)
			src.Trailer = http.Header{"Sum": nil}
			b, out := newRequestBody(src, new(atomic.Int64)), *src
			b.Record()

			err := b.attach(&out)
			src.Trailer.Set("Sum", "1")
			if err != nil || fmt.Sprint(out.Trailer) != "map[Sum:[]]" {
				t.Fatalf("before the end of the body: trailers %v, %v", out.Trailer, err)
			}
			if buffered {
				b.bufferUpTo(maxRecorded)
			}

			switch resend {
			case "by the transport":
				out.Body, err = b.Rewind()
			case "by the exchange":
				out = *src
				err = b.attach(&out)
			}
			if err != nil {
				t.Fatal(err)
			}
			if body, err := io.ReadAll(out.Body); string(body) != "body" || out.Trailer.Get("Sum") != "1" {
				t.Errorf("resend %s, buffered %t: got %q, trailers %v, %v", resend, buffered, body, out.Trailer, err)
			}
		}
	}
}

// recordedPipe returns the body of an attempt on an HTTP/2 connection, and the client's end of it.
func recordedPipe(t *testing.T) (*requestBody, io.ReadCloser, *io.PipeWriter) {
	source, client := io.Pipe()
	t.Cleanup(func() { _ = client.Close() })

	b := newRequestBody(&http.Request{Body: source, ContentLength: -1}, new(atomic.Int64))
	b.Record()
	reader, err := b.Rewind()
	if err != nil {
		t.Fatal(err)
	}
	return b, reader, client
}

// The first bytes do not wait for more, but the end of the body is found before the transport asks for it.
func TestRecordedBodyLooksForItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, reader, client := recordedPipe(t)
		message := strings.Repeat("x", 1500)
		go func() { _, _ = io.WriteString(client, message) }()

		if n, err := reader.Read(make([]byte, maxRead)); n != len(message) || err != nil {
			t.Fatalf("read %d bytes with the error %v, want %d and none", n, err, len(message))
		}

		_ = client.Close()
		synctest.Wait()
		if data, complete := b.inMemory(); !complete || string(data) != message {
			t.Errorf("%d bytes are kept, complete: %t; want all %d, and their end", len(data), complete, len(message))
		}
	})
}

// Once its attempt has ended, a body takes no more from the client than the read that was pending.
func TestDetachedBodyReadsNoFurther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, reader, client := recordedPipe(t)
		go func() { _, _ = reader.Read(make([]byte, maxRead)) }()
		synctest.Wait()
		_ = reader.Close()

		go func() {
			_, _ = io.WriteString(client, "pending")
			_, _ = io.WriteString(client, ", and more")
		}()
		synctest.Wait()

		if data, _ := b.inMemory(); string(data) != "pending" {
			t.Errorf("read %q from the client, want %q", data, "pending")
		}
	})
}
