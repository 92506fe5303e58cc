package http1_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

// idleCase is a request that is sent twice.
type idleCase struct {
	method, protocol, body, keepAlive string
	reuses                            bool
}

// A request that could not be resent avoids a connection that the upstream may be closing. Others keep it.
func TestIdleCloseIsAvoided(t *testing.T) {
	http1.WithoutSafeIdle(t)
	for _, tt := range []idleCase{
		{method: "DELETE"},
		{method: "DELETE", protocol: "https"},
		{method: "PUT", protocol: "https", body: "a"},
		{method: "POST", body: "a"},
		{method: "GET", reuses: true},
		{method: "POST", protocol: "https", reuses: true},
		{method: "DELETE", protocol: "h2", reuses: true},
		{method: "DELETE", keepAlive: "timeout=600", reuses: true},
	} {
		for _, delegated := range []bool{false, true} {
			for _, send := range []bool{false, true} {
				name := fmt.Sprintf("%v delegated=%t send=%t", tt, delegated, send)
				t.Run(name, func(t *testing.T) { tt.run(t, delegated, send) })
			}
		}
	}
}

func (tt idleCase) run(t *testing.T, delegated, send bool) {
	var calls atomic.Int32
	up := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		io.Copy(io.Discard, r.Body)
		w.Header().Set("Keep-Alive", tt.keepAlive)
		w.Header().Set("Peer", r.RemoteAddr)
	}))

	up.EnableHTTP2 = tt.protocol == "h2"
	if tt.protocol == "" {
		up.Start()
	} else {
		up.StartTLS()
	}
	defer up.Close()

	s := settings(new(net.Dialer).DialContext)
	s.TLSClientConfig, s.ForceAttemptHTTP2 = &tls.Config{InsecureSkipVerify: true}, up.EnableHTTP2
	if delegated {
		s.MaxConnsPerHost = 1
	}

	rt := http1.New(s, s)
	defer s.CloseIdleConnections()
	defer rt.Close()
	do := rt.RoundTrip
	if send {
		do = func(req *http.Request) (*http.Response, error) { return rt.Send(req, new(http1.Attempt)) }
	}

	peer := func() string {
		req, _ := http.NewRequest(tt.method, up.URL, strings.NewReader(tt.body))
		if tt.protocol == "" {
			req.Header.Set("Idempotency-Key", "1") // with which Send watches net/http for replays
		}
		res, err := do(req)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		return res.Header.Get("Peer")
	}

	first := peer()
	want := tt.reuses || (delegated && tt.body != "")
	if reused := peer() == first; reused != want || calls.Load() != 2 {
		t.Errorf("reused: %t, want %t; the upstream got %d of 2 requests", reused, want, calls.Load())
	}
}
