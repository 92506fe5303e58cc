package handlers

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/streamwatch"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// lifetime is a credential that expires after a duration.
type lifetime time.Duration

func (l lifetime) Follow(s *streamwatch.Stream) { s.ExpireAt(time.Now().Add(time.Duration(l))) }

func TestOnlyStreamsEnd(t *testing.T) {
	const atExpiry, atNextWrite, finished = time.Minute, 10 * time.Minute, time.Hour
	acceptsEvents := http.Header{"Accept": {"application/json, text/event-stream"}}

	for name, tt := range map[string]struct {
		header       http.Header
		status       int
		responseType string
		want         time.Duration
	}{
		"WebSocket":      {header: http.Header{"Upgrade": {"WebSocket"}}, want: atExpiry},
		"another tunnel": {header: http.Header{"Upgrade": {"SPDY/3.1"}}, status: 101, want: atExpiry},
		"gRPC":           {header: http.Header{"Content-Type": {"application/grpc+proto"}}, want: atExpiry},
		"event stream":   {header: acceptsEvents, responseType: "Text/Event-Stream; charset=utf-8", want: atExpiry},
		// A recorder has no deadlines.
		"unannounced events": {responseType: "text/event-stream", want: atNextWrite},
		"camera":             {responseType: "multipart/x-mixed-replace; boundary=a", want: atNextWrite},
		"download":           {responseType: "application/zip", want: finished},
		"events are refused": {header: acceptsEvents, responseType: "application/json", want: finished},
		"offer of h2c":       {header: http.Header{"Upgrade": {"h2c"}}, want: finished},
		"offer of TLS":       {header: http.Header{"Upgrade": {"TLS/1.2"}}, want: finished},
	} {
		synctest.Test(t, func(t *testing.T) {
			next := caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
				w.Header().Set("Content-Type", tt.responseType)
				w.WriteHeader(cmp.Or(tt.status, http.StatusOK))
				for range finished / atNextWrite {
					select {
					case <-r.Context().Done():
						return nil
					case <-time.After(atNextWrite):
					}
					if _, err := io.WriteString(w, "more"); err != nil {
						return err
					}
				}
				return nil
			})

			began := time.Now()
			r := httptest.NewRequest(http.MethodGet, "/", nil)
			r.Header = tt.header
			err := new(streamwatch.Watch).Serve(httptest.NewRecorder(), r, next, lifetime(atExpiry))
			if got := time.Since(began); got != tt.want {
				t.Errorf("%s: ended after %s with the error %v, want %s", name, got, err, tt.want)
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
		err := new(streamwatch.Watch).Serve(httptest.NewRecorder(), r, next, lifetime(time.Minute))
		hasExpired := strings.Contains(fmt.Sprint(err), "have expired")
		if got := time.Since(began); got != time.Minute || !hasExpired {
			t.Errorf("a bidirectional call ended after %s with the error %v, want a minute and its expiry", got, err)
		}
	})
}

// countedChecks is a credential that is never revoked.
type countedChecks chan struct{}

func (c countedChecks) Follow(s *streamwatch.Stream) {
	s.EndOnRevocation(func(context.Context) error {
		c <- struct{}{}
		return nil
	})
}

func TestChecksEndWithTheStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := httptest.NewRequest(http.MethodConnect, "/", nil)
		next := caddyhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error {
			time.Sleep(3*streamwatch.RecheckInterval + streamwatch.RecheckInterval/2)
			return nil
		})

		checks := make(countedChecks, 100)
		err := new(streamwatch.Watch).Serve(httptest.NewRecorder(), r, next, checks)
		time.Sleep(time.Minute)
		if len(checks) != 3 || err != nil {
			t.Errorf("got %d checks and the error %v, want 3 and none", len(checks), err)
		}
	})
}

func TestWatchOfOrdinaryRequestAllocatesNothing(t *testing.T) {
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Header.Set("Accept", "*/*")
	w := httpwriter.Discard{"Content-Type": {"application/json"}}
	r = request.Prepare(r, w, nil, nil) // as in a server, where the request keeps its state
	next := caddyhttp.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) error {
		w.WriteHeader(http.StatusOK)
		return nil
	})

	watch := new(streamwatch.Watch)
	serve := func() {
		*watch = streamwatch.Watch{}
		_ = watch.Serve(w, r, next, lifetime(0)) // next does not fail
	}
	if got := testing.AllocsPerRun(100, serve); got != 0 {
		t.Errorf("got %v allocations, want none", got)
	}
}
