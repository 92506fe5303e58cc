package request

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

func TestOnlyProxiedBodiesPauseWithoutLimit(t *testing.T) {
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
		PrepareBodyIdleTimeout(caddy.Context{Context: context.WithValue(t.Context(), caddyhttp.ServerCtxKey, server)})
		reader := new(caddyhttp.IdleTimeoutReader)
		reader.Deadline.Timeout = time.Duration(server.ReadIdleTimeout)
		ctx := context.WithValue(t.Context(), caddyhttp.VarsCtxKey, map[string]any{})
		r := &http.Request{ProtoMajor: tt.version, ContentLength: -1}
		r = r.WithContext(caddyhttp.ContextWithIdleTimeouts(ctx, reader, nil))
		StateOf(r).LimitBodyIdleTime(r)

		restore := StateOf(r).KeepBodyIdleOff(r)
		if inStep := reader.Deadline.Timeout; (inStep == endlessIdle) != (tt.option < 0) {
			t.Errorf("%s: %s in a step that may proxy", name, inStep)
		}
		restore()
		restore = LiftBodyIdle(r, tt.bounded)
		proxied := reader.Deadline.Timeout
		restore()
		if proxied != tt.proxied || reader.Deadline.Timeout != tt.otherwise {
			t.Errorf("%s: %s while proxied, and %s otherwise", name, proxied, reader.Deadline.Timeout)
		}
	}
}
