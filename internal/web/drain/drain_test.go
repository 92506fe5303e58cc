package drain

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// A handler that is blocked by a client that does not read returns too.
func TestLimitEndsBlockedWrite(t *testing.T) {
	t.Parallel()
	closing, closeServer := context.WithCancel(t.Context())
	returned := make(chan error)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked := 0
		r, release := CancelOnShutdown(closing, w, r, time.Millisecond, func() bool { asked++; return asked == 3 })
		defer release()
		for chunk := make([]byte, 1<<20); ; {
			if _, err := w.Write(chunk); err != nil {
				returned <- r.Context().Err()
				return
			}
		}
	}))
	defer server.Close()

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := server.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	closeServer()
	if err := <-returned; err == nil {
		t.Error("the request was not canceled")
	}
}
