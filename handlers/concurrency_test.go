package handlers

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"sync"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/handlers/policy/ratelimit"
)

func newConcurrency(t testing.TB, env *policy.Env, limit int) *ratelimit.Concurrency {
	t.Helper()
	c := ratelimit.ConcurrencySpec().New(env).(*ratelimit.Concurrency)
	c.Limit = limit
	if err := c.Provision(caddy.Context{Context: t.Context()}); err != nil {
		t.Fatal(err)
	}
	return c
}

func requestOf(user string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "/", http.NoBody)
	r = caddyhttp.PrepareRequest(r, caddy.NewReplacer(), httptest.NewRecorder(), new(caddyhttp.Server))
	policy.Authenticate(r, new(ratelimit.Concurrency), map[string]string{"sub": user})
	return r
}

func succeed(http.ResponseWriter, *http.Request) error { return nil }

// A slot is freed exactly once: afterwards, the client has as many as before.
func TestSlotIsFreedOnce(t *testing.T) {
	for name, end := range map[string]caddyhttp.HandlerFunc{
		"response": succeed,
		"error":    func(http.ResponseWriter, *http.Request) error { return errors.New("failed") },
		"panic":    func(http.ResponseWriter, *http.Request) error { panic(http.ErrAbortHandler) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newConcurrency(t, &policy.Env{Values: new(sync.Map)}, 2)
			serve := func(next caddyhttp.HandlerFunc) error {
				defer func() { _ = recover() }()
				return c.ServeHTTP(httptest.NewRecorder(), requestOf("ada"), next)
			}

			var third error
			second := func(http.ResponseWriter, *http.Request) error {
				third = serve(succeed)
				return nil
			}

			err := serve(func(http.ResponseWriter, *http.Request) error {
				_ = serve(end)
				return serve(second)
			})

			if err != nil || request.StatusOf(third) != http.StatusTooManyRequests {
				t.Errorf("the second request got %v, and the third %v", err, third)
			}
		})
	}
}

func TestIdleClientsTakeNoMemory(t *testing.T) {
	c := newConcurrency(t, &policy.Env{Values: new(sync.Map)}, 1)
	r := requestOf("")
	w := httptest.NewRecorder()

	const clients = 100_000
	before := liveHeap()
	for client := range clients {
		policy.Authenticate(r, c, map[string]string{"sub": strconv.Itoa(client)})
		if err := c.ServeHTTP(w, r, caddyhttp.HandlerFunc(succeed)); err != nil {
			t.Fatal(err)
		}
	}

	// An entry would take at least 24 bytes.
	if perClient := (liveHeap() - before) / clients; perClient > 8 {
		t.Errorf("an idle client takes %.0f bytes, want none", perClient)
	}
	runtime.KeepAlive(c)
}

func TestStepsWithOneCountTakeOneSlot(t *testing.T) {
	env := &policy.Env{Values: new(sync.Map)}
	wide := newConcurrency(t, env, 2)
	narrow := newConcurrency(t, env, 1)
	serve := func(last caddyhttp.HandlerFunc) error {
		next := func(w http.ResponseWriter, r *http.Request) error { return narrow.ServeHTTP(w, r, last) }
		return wide.ServeHTTP(httptest.NewRecorder(), requestOf("ada"), caddyhttp.HandlerFunc(next))
	}

	var second error
	first := serve(func(http.ResponseWriter, *http.Request) error {
		second = serve(succeed)
		return nil
	})

	if first != nil || request.StatusOf(second) != http.StatusTooManyRequests {
		t.Errorf("the first request got %v, and the second %v", first, second)
	}
}

func BenchmarkConcurrency(b *testing.B) {
	c := newConcurrency(b, &policy.Env{Values: new(sync.Map)}, 10)
	c.Plans = map[string]int{"gold": 100}
	r := requestOf("ada")
	w := httptest.NewRecorder()

	b.ReportAllocs()
	for b.Loop() {
		if err := c.ServeHTTP(w, r, caddyhttp.HandlerFunc(succeed)); err != nil {
			b.Fatal(err)
		}
	}
}
