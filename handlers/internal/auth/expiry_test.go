package auth

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

func TestOnlyStreamsEndAtExpiry(t *testing.T) {
	const atExpiry, finished = 70 * time.Second, time.Hour
	for name, tt := range map[string]struct {
		header       http.Header
		responseType string
		want         time.Duration
	}{
		"WebSocket":    {header: http.Header{"Upgrade": {"websocket"}}, want: atExpiry},
		"gRPC":         {header: http.Header{"Content-Type": {"application/grpc+proto"}}, want: atExpiry},
		"event stream": {responseType: "text/event-stream; charset=utf-8", want: atExpiry},
		"download":     {responseType: "application/zip", want: finished},
		"offer of h2c": {header: http.Header{"Upgrade": {"h2c"}}, want: finished},
	} {
		synctest.Test(t, func(t *testing.T) {
			next := caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
				w.Header().Set("Content-Type", tt.responseType)
				w.WriteHeader(http.StatusOK)
				select {
				case <-r.Context().Done():
				case <-time.After(finished):
				}
				return nil
			})

			began := time.Now()
			r := httptest.NewRequest(http.MethodGet, "/", nil)
			r.Header = tt.header
			claims := map[string]any{"exp": json.Number(fmt.Sprint(began.Unix() + 60))}
			err := serveUntilExpClaim(httptest.NewRecorder(), r, next, claims, 10*time.Second)
			if got := time.Since(began); got != tt.want || err != nil {
				t.Errorf("%s: ended after %s with the error %v, want %s and none", name, got, err, tt.want)
			}
		})
	}
}

func TestExpiryInterruptsWaitForQuietClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body, client := io.Pipe()
		hangUp := time.AfterFunc(time.Hour, func() { client.Close() })
		defer hangUp.Stop()

		r := httptest.NewRequest(http.MethodPost, "/", body)
		r.ProtoMajor = 2
		r.Header.Set("Content-Type", "application/grpc")

		// Like the HTTP/2 transport, it ignores the context during a read.
		next := caddyhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error {
			_, err := io.Copy(io.Discard, r.Body)
			return err
		})

		began := time.Now()
		err := serveUntilExpiry(httptest.NewRecorder(), r, next, began.Add(time.Minute))
		if got := time.Since(began); got != time.Minute || err == nil {
			t.Errorf("a bidirectional call ended after %s with the error %v, want a minute and an error", got, err)
		}
	})
}
