package handlers

import (
	"context"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestOnlyProxiedBodiesPauseWithoutLimit(t *testing.T) {
	const (
		unsetIdle   = time.Minute + time.Nanosecond // replaces Caddy's default
		endlessIdle = 100 * 365 * 24 * time.Hour    // replaces a negative value
	)

	for name, tt := range map[string]struct {
		option, proxied, otherwise time.Duration
		version                    int
		bounded                    bool
	}{
		"stream":                     {0, endlessIdle, unsetIdle, 2, false},
		"upload with requestTimeout": {0, endlessIdle, unsetIdle, 1, true},
		"upload without one":         {0, unsetIdle, unsetIdle, 1, false},
		"option is off":              {-time.Second, endlessIdle, unsetIdle, 1, false},
		"option equals the default":  {time.Minute, time.Minute, time.Minute, 2, true},
	} {
		server := &caddyhttp.Server{ReadIdleTimeout: caddy.Duration(tt.option)}
		withServer := context.WithValue(t.Context(), caddyhttp.ServerCtxKey, server)
		request.PrepareBodyIdleTimeout(caddy.Context{Context: withServer})
		reader := new(caddyhttp.IdleTimeoutReader)
		reader.Deadline.Timeout = time.Duration(server.ReadIdleTimeout)
		ctx := context.WithValue(t.Context(), caddyhttp.VarsCtxKey, map[string]any{})
		r := &http.Request{ProtoMajor: tt.version, ContentLength: -1}
		r = r.WithContext(caddyhttp.ContextWithIdleTimeouts(ctx, reader, nil))
		request.StateOf(r).LimitBodyIdleTime(r)

		restore := request.StateOf(r).KeepBodyIdleOff(r)
		if inStep := reader.Deadline.Timeout; (inStep == endlessIdle) != (tt.option < 0) {
			t.Errorf("%s: %s in a step that may proxy", name, inStep)
		}
		restore()
		restore = request.LiftBodyIdle(r, tt.bounded)
		proxied := reader.Deadline.Timeout
		restore()
		if proxied != tt.proxied || reader.Deadline.Timeout != tt.otherwise {
			t.Errorf("%s: %s while proxied, and %s otherwise", name, proxied, reader.Deadline.Timeout)
		}
	}
}

func TestWithholdCookiesKeepsSticky(t *testing.T) {
	for selection, want := range map[string]string{
		`{"policy": "first"}`:  "",
		`{"policy": "cookie"}`: "lb_shop_chat=2",
		`{"policy": "query", "key": "user", "fallback": {"policy": "cookie"}}`: "lb_shop_chat=2",
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody)
		r.Header.Set("Cookie", "session=1; lb_shop_chat=2")

		proxy := `{"load_balancing": {"selection_policy": ` + selection + `}}`
		extra := new(request.Extra)
		extra.ClientHeader = r.Header.Clone()
		extra.RouteService = &resource.Service{Namespace: "shop", Name: "chat", Proxy: []byte(proxy)}

		extra.WithholdCredentials(r, "")
		if got := r.Header.Get("Cookie"); got != want {
			t.Errorf("%s: got %q, want %q", selection, got, want)
		}
	}
}

// Every request allocates a State, whichever features it uses, and the next size class is 416 bytes.
func TestStateKeepsItsSizeClass(t *testing.T) {
	if size := reflect.TypeFor[request.State]().Size(); size > 384 {
		t.Errorf("State has %d bytes, want at most 384: move rarely used fields behind a pointer", size)
	}
}
