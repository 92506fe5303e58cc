package handlers

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/mirror"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
)

// startMirrorTarget starts a server that receives copies, and says so.
func startMirrorTarget(t *testing.T, answer http.HandlerFunc) (url string, copies <-chan string) {
	all := make(chan string, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		all <- fmt.Sprintf(
			"%s %s %s%s %q", r.Method, r.RequestURI, r.Header.Get("X-Dgate-Mirror"), r.Header.Get("X"), body,
		)
		if answer != nil {
			answer(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, all
}

func newMirror(t *testing.T, m *mirror.Mirror) *mirror.Mirror {
	t.Helper()
	ctx, cancel := caddy.NewContext(caddy.Context{Context: t.Context()})
	t.Cleanup(cancel)
	if err := m.Provision(ctx); err != nil {
		t.Fatal(err)
	}
	return m
}

// sendThroughMirror sends a request through a mirror, to an upstream that changes the request after it has read it.
func sendThroughMirror(t *testing.T, m *mirror.Mirror, r *http.Request) *gateway.RouteStats {
	t.Helper()
	w := httptest.NewRecorder()
	r = caddyhttp.PrepareRequest(r, caddy.NewReplacer(), w, nil)
	stats := new(gateway.RouteStats)
	request.StateOf(r).Stats = stats

	err := m.ServeHTTP(w, r, caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		body, err := io.ReadAll(r.Body)
		r.Header.Set("X", "changed")
		r.URL.Path = "/changed"
		w.Write(body) //nolint:errcheck // of a recorder
		return err
	}))
	if err != nil {
		t.Error(err)
	}

	return stats
}

func requestToMirror(method, target, body string) *http.Request {
	r := httptest.NewRequestWithContext(context.Background(), method, target, strings.NewReader(body))
	r.Header.Set("X", "y")
	return r
}

func TestMirror(t *testing.T) {
	to, copies := startMirrorTarget(t, nil)
	m := newMirror(t, &mirror.Mirror{To: to + "/base/", MaxBody: 10})
	for _, tt := range []struct{ method, target, body, want string }{
		{"GET", "/a%2Fb/c?d=e", "", `GET /base/a%2Fb/c?d=e truey ""`},
		{"POST", "/", "0123456789", `POST /base/ truey "0123456789"`},
	} {
		sendThroughMirror(t, m, requestToMirror(tt.method, tt.target, tt.body))
		if got := <-copies; got != tt.want {
			t.Errorf("got  %s\nwant %s", got, tt.want)
		}
	}

	if stats := sendThroughMirror(t, m, requestToMirror("POST", "/large", "0123456789a")); droppedCopies(stats) != 1 {
		t.Error("a body that is too large was not left out")
	}
	again := requestToMirror("GET", "/again", "")
	again.Header.Set("X-Dgate-Mirror", "true")
	sendThroughMirror(t, m, again)

	none := newMirror(t, &mirror.Mirror{To: to, Share: "0.0000000001%"})
	sendThroughMirror(t, none, requestToMirror("GET", "/share", ""))
	sendThroughMirror(t, m, requestToMirror("GET", "/last", ""))
	if got := <-copies; !strings.Contains(got, "/last") {
		t.Errorf("there is a copy of %s", got)
	}
}

// A server that does not response costs no more than the copies that there is slots for.
func TestMirrorIsBounded(t *testing.T) {
	finish := make(chan struct{})
	to, copies := startMirrorTarget(t, func(http.ResponseWriter, *http.Request) { <-finish })
	defer close(finish)
	m := newMirror(t, &mirror.Mirror{To: to, Concurrency: 2})

	for i := range 4 {
		stats := sendThroughMirror(t, m, requestToMirror("GET", "/", ""))
		if dropped := droppedCopies(stats) == 1; dropped != (i >= 2) {
			t.Errorf("copy %d: dropped is %v", i, dropped)
		}
	}

	<-copies
	<-copies
}

// The process waits for copies that are in flight, but not for ever.
func TestMirrorAtExit(t *testing.T) {
	finish := make(chan struct{})
	to, arrived := startMirrorTarget(t, func(http.ResponseWriter, *http.Request) { <-finish })
	sendThroughMirror(t, newMirror(t, &mirror.Mirror{To: to}), requestToMirror("GET", "/", ""))
	<-arrived
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if left := mirror.AwaitCopies(over); left < 1 {
		t.Errorf("%d copies are on their way", left)
	}

	close(finish)
	if left := mirror.AwaitCopies(t.Context()); left != 0 {
		t.Errorf("%d copies are left", left)
	}
}

// The mirror closes an event stream instead of reading it forever.
func TestMirrorOfEvents(t *testing.T) {
	closed := make(chan struct{})
	to, copies := startMirrorTarget(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_ = http.NewResponseController(w).Flush()
		select {
		case <-r.Context().Done():
			close(closed)
		case <-t.Context().Done():
		}
	})

	m := newMirror(t, &mirror.Mirror{To: to})
	began := time.Now()
	sendThroughMirror(t, m, requestToMirror("GET", "/events", ""))
	select {
	case <-closed:
	case <-time.After(mirror.Timeout):
	}
	if open := time.Since(began); open >= mirror.Timeout {
		t.Fatalf("the event stream was open for %s, want it closed before the copy's timeout", open)
	}

	if got, want := <-copies, `GET /events truey ""`; got != want {
		t.Errorf("got the copy %s, want %s", got, want)
	}
}

func droppedCopies(stats *gateway.RouteStats) uint64 {
	return maps.Collect(stats.PolicyCounters())[gateway.Series{Counter: "mirror_requests_total", Label: "dropped"}]
}

func TestMirrorReusesItsConnections(t *testing.T) {
	const burst = 8
	addresses := make(chan string)
	respond := make(chan struct{})
	to, _ := startMirrorTarget(t, func(_ http.ResponseWriter, r *http.Request) {
		addresses <- r.RemoteAddr
		<-respond
	})
	m := newMirror(t, &mirror.Mirror{To: to, Concurrency: burst})

	connections := map[string]bool{}
	for range 3 {
		for range burst {
			sendThroughMirror(t, m, requestToMirror("GET", "/", ""))
			connections[<-addresses] = true
		}
		for range burst {
			respond <- struct{}{}
		}

		mirror.AwaitCopies(t.Context()) // which frees all slots
	}

	if len(connections) != burst {
		t.Errorf("three bursts of %d copies used %d connections, want %d", burst, len(connections), burst)
	}
}
