package auth

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// uninterrupted is how long the stream of [streamDuration] lasts if nothing ends it.
const uninterrupted = 24 * time.Hour

// streamDuration returns how long a WebSocket lasts behind a guard. It must run in a bubble of synctest.
func streamDuration(t *testing.T, hasHookDeadline bool, guard caddyMiddleware) time.Duration {
	next := caddyhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error {
		request.StateOf(r).HookDeadlineFlag().Store(hasHookDeadline)
		select {
		case <-r.Context().Done():
		case <-time.After(uninterrupted):
		}
		return nil
	})

	w := httptest.NewRecorder()
	r := caddyhttp.PrepareRequest(httptest.NewRequest(http.MethodGet, "/", nil), caddy.NewReplacer(), w, nil)
	r.Header.Set("Upgrade", "websocket")

	began := time.Now()
	if err := guard(w, r, next); err != nil {
		t.Error(err)
	}
	return time.Since(began)
}

type caddyMiddleware = func(http.ResponseWriter, *http.Request, caddyhttp.Handler) error

func TestStreamsEndAfterTheirToken(t *testing.T) {
	for name, tt := range map[string]struct {
		closeOnExpiry   *bool
		exp             any // by default in a minute
		leeway          time.Duration
		hasHookDeadline bool
		want            time.Duration
	}{
		"default":           {leeway: time.Minute, want: 61 * time.Minute},
		"a long leeway":     {leeway: 2 * time.Hour, want: 121 * time.Minute},
		"closeAt":           {hasHookDeadline: true, want: uninterrupted},
		"true":              {closeOnExpiry: new(true), leeway: 10 * time.Second, want: 70 * time.Second},
		"true with closeAt": {closeOnExpiry: new(true), hasHookDeadline: true, want: time.Minute},
		"false":             {closeOnExpiry: new(false), want: uninterrupted},
		"exp is a date":     {exp: "2000-01-01", want: uninterrupted},
		"exp is a lifetime": {exp: json.Number("3600"), want: uninterrupted},
	} {
		synctest.Test(t, func(t *testing.T) {
			inAMinute := json.Number(fmt.Sprint(time.Now().Unix() + 60))
			claims := map[string]any{"exp": cmp.Or[any](tt.exp, inAMinute)}
			guard := func(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
				return serveUntilExpClaim(w, r, next, claims, tt.leeway, tt.closeOnExpiry)
			}
			if got := streamDuration(t, tt.hasHookDeadline, guard); got != tt.want {
				t.Errorf("%s: the stream has lasted %s, want %s", name, got, tt.want)
			}
		})
	}
}

func TestStreamsEndAfterTheirSession(t *testing.T) {
	for name, tt := range map[string]struct {
		closeOnExpiry   *bool
		maxSession      time.Duration
		hasHookDeadline bool
		want            time.Duration
	}{
		"default":             {want: 65 * time.Minute},
		"a long max_session":  {maxSession: 8 * time.Hour, want: 7 * time.Hour},
		"a short max_session": {maxSession: 90 * time.Minute, want: 30 * time.Minute},
		"closeAt":             {maxSession: 8 * time.Hour, hasHookDeadline: true, want: uninterrupted},
		"true":                {closeOnExpiry: new(true), maxSession: 8 * time.Hour, want: 5 * time.Minute},
		"false":               {closeOnExpiry: new(false), maxSession: 8 * time.Hour, want: uninterrupted},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := &OIDC{CloseOnExpiry: tt.closeOnExpiry, MaxSession: caddy.Duration(tt.maxSession)}
			s := &session{LoggedIn: time.Now().Add(-time.Hour), End: time.Now().Add(5 * time.Minute)}
			guard := func(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
				return o.serveUntilExpiry(w, r, next, s)
			}
			if got := streamDuration(t, tt.hasHookDeadline, guard); got != tt.want {
				t.Errorf("%s: the stream has lasted %s, want %s", name, got, tt.want)
			}
		})
	}
}

func TestCloseOnExpiryInCaddyfile(t *testing.T) {
	for line, want := range map[string]string{
		"":                      "{}",
		"close_on_expiry":       `{"close_on_expiry":true}`,
		"close_on_expiry true":  `{"close_on_expiry":true}`,
		"close_on_expiry false": `{"close_on_expiry":false}`,
		"close_on_expiry off":   `close_on_expiry must be true or false, not "off"`,
	} {
		for _, handler := range []caddyfile.Unmarshaler{new(JWT), new(OIDC)} {
			err := handler.UnmarshalCaddyfile(caddyfile.NewTestDispenser("directive {\n" + line + "\n}"))
			got, _ := json.Marshal(handler)
			if !strings.Contains(fmt.Sprint(err, string(got)), want) {
				t.Errorf("%T with %q: got %s and the error %v, want %s", handler, line, got, err, want)
			}
		}
	}
}
