package certs

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddytls"
	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
)

// What an issuer says in the header Retry-After is in the text of its problem, which is all that Caddy
// hands on.
func TestRetryAfter(t *testing.T) {
	authority := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/refuse" {
			w.Header().Set("Retry-After", "Sat, 05 Jan 2030 03:04:05 GMT")
			w.WriteHeader(http.StatusTooManyRequests)
		}
		_, _ = w.Write([]byte(r.URL.Query().Get("body")))
	}))
	t.Cleanup(authority.Close)

	issuer := new(caddytls.ACMEIssuer)
	issuer.SetConfig(certmagic.NewDefault())
	exposeRetryAfter(&caddytls.TLS{
		Automation: &caddytls.AutomationConfig{
			Policies: []*caddytls.AutomationPolicy{{Issuers: []certmagic.Issuer{issuer}}},
		},
	})

	tests := map[string]struct{ path, detail, want string }{
		"only in the header": {"/refuse", "slow down", "2030-01-05 03:04:05"},
		"in the text":        {"/refuse", "retry after 2031-01-01 00:00:00 UTC", "2031-01-01 00:00:00"},
		"a success":          {"/", "slow down", "0001-01-01 00:00:00"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, authority.URL+tt.path, http.NoBody)
			if err != nil {
				t.Fatal(err)
			}

			req.URL.RawQuery = url.Values{"body": {`{"detail": "` + tt.detail + `"}`}}.Encode()
			resp, err := private.Client(issuer).Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			var problem struct{ Detail string }
			if err := json.NewDecoder(resp.Body).Decode(&problem); err != nil {
				t.Fatal(err)
			}
			if got := domaintls.ParseRetryAfter(problem.Detail).Format(time.DateTime); got != tt.want {
				t.Errorf("%q says %s, want %s", problem.Detail, got, tt.want)
			}
		})
	}
}

func TestRetryAfterKeepsOtherBodies(t *testing.T) {
	for _, body := range []string{"null", "[]", "busy", ""} {
		if got := withRetryTime([]byte(body), time.Now()); string(got) != body {
			t.Errorf("got %q, want %q", got, body)
		}
	}
}

// brokenProblem is a transport, and the body of its response, which breaks off.
type brokenProblem struct{ closed bool }

func (b *brokenProblem) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{
		StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {"5"}}, Body: b,
	}, nil
}

func (*brokenProblem) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

func (b *brokenProblem) Close() error {
	b.closed = true
	return nil
}

func TestRetryAfterClosesBrokenBody(t *testing.T) {
	body := new(brokenProblem)
	resp, err := retryAfterTransport{body}.RoundTrip(nil) //nolint:bodyclose // there must be none
	if err == nil {
		t.Error("RoundTrip with an unreadable body succeeded, want an error")
	}
	if resp != nil {
		t.Errorf("RoundTrip with an unreadable body returned %v, want no response", resp)
	}
	if !body.closed {
		t.Error("RoundTrip left the unreadable body open, want it closed")
	}
}
