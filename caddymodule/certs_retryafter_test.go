package caddymodule

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2/modules/caddytls"
	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
)

// issuerClient returns the HTTP client of an ACME issuer that exposes Retry-After. A transport that is not nil replaces
// the network.
func issuerClient(transport http.RoundTripper) *http.Client {
	issuer := new(caddytls.ACMEIssuer)
	issuer.SetConfig(certmagic.NewDefault())
	client := private.Client(issuer)
	if transport != nil {
		client.Transport = transport
	}

	certs.ExposeRetryAfter(&caddytls.TLS{
		Automation: &caddytls.AutomationConfig{
			Policies: []*caddytls.AutomationPolicy{{Issuers: []certmagic.Issuer{issuer}}},
		},
	})
	return client
}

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

	client := issuerClient(nil)
	tests := map[string]struct{ path, detail, want string }{
		"only in the header": {"/refuse", "slow down", "slow down (retry after 2030-01-05 03:04:05 UTC)"},
		"in the text":        {"/refuse", "retry after 2031-01-01 00:00:00 UTC", "retry after 2031-01-01 00:00:00 UTC"},
		"a success":          {"/", "slow down", "slow down"},
		// The time is not added twice, which shows that DGate can parse its own wording.
		"added before": {
			"/refuse", "wait (retry after 2031-01-01 00:00:00 UTC)", "wait (retry after 2031-01-01 00:00:00 UTC)",
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, authority.URL+tt.path, http.NoBody)
			if err != nil {
				t.Fatal(err)
			}

			req.URL.RawQuery = url.Values{"body": {`{"detail": "` + tt.detail + `"}`}}.Encode()
			resp, err := client.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			var problem struct{ Detail string }
			if err := json.NewDecoder(resp.Body).Decode(&problem); err != nil {
				t.Fatal(err)
			}
			if problem.Detail != tt.want {
				t.Errorf("got the detail %q, want %q", problem.Detail, tt.want)
			}
		})
	}
}

// busyAuthority is a transport that refuses every request with Retry-After and its body.
type busyAuthority struct{ body io.ReadCloser }

func (a busyAuthority) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{
		StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {"5"}}, Body: a.body,
	}, nil
}

func TestRetryAfterKeepsOtherBodies(t *testing.T) {
	for _, body := range []string{"null", "[]", "busy", ""} {
		client := issuerClient(busyAuthority{io.NopCloser(strings.NewReader(body))})
		resp, err := client.Transport.RoundTrip(nil)
		if err != nil {
			t.Fatal(err)
		}

		got, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if string(got) != body || err != nil {
			t.Errorf("got %q and the error %v, want %q", got, err, body)
		}
	}
}

// brokenProblem is the body of a response, which breaks off.
type brokenProblem struct{ closed bool }

func (*brokenProblem) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

func (b *brokenProblem) Close() error {
	b.closed = true
	return nil
}

func TestRetryAfterClosesBrokenBody(t *testing.T) {
	body := new(brokenProblem)
	resp, err := issuerClient(busyAuthority{body}).Transport.RoundTrip(nil) //nolint:bodyclose // there must be none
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
