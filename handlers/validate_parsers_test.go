package handlers

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/validate"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// endedContext returns the context of a request whose client has left. Such a request takes a parser that is free, and
// fails where another would wait.
func endedContext(t *testing.T) context.Context {
	ctx, leave := context.WithCancel(t.Context())
	leave()
	return ctx
}

// occupyParsers takes all parsers until the test ends. The returned function frees one of them earlier.
func occupyParsers(t *testing.T) (freeOne func()) {
	taken := 0
	for validate.TakeParser(endedContext(t)) == nil {
		taken++
	}

	freeOne = func() {
		taken--
		validate.ReturnParser()
	}
	t.Cleanup(func() {
		for taken > 0 {
			freeOne()
		}
	})
	return freeOne
}

// errPassed is the result of a request that has passed all steps.
var errPassed = errors.New("passed")

// jsonString returns a JSON string of the given size.
func jsonString(size int) string { return `"` + strings.Repeat("x", size-2) + `"` }

// postJSON sends a body through nested steps.
func postJSON(ctx context.Context, body string, steps ...*validate.Validate) error {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()

	handler := caddyhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return errPassed })
	for _, step := range steps {
		next := handler
		handler = func(w http.ResponseWriter, r *http.Request) error { return step.ServeHTTP(w, r, next) }
	}

	return handler(w, caddyhttp.PrepareRequest(r, caddy.NewReplacer(), w, nil))
}

func TestLargeBodyWaitsForParser(t *testing.T) {
	v := mustLoadValidate(t, "body: {type: string}")
	freeOne := occupyParsers(t)

	large := make(chan error, 1)
	go func() { large <- postJSON(t.Context(), jsonString(memory.SmallBody+1), v) }()
	if err := postJSON(endedContext(t), jsonString(memory.SmallBody), v); !errors.Is(err, errPassed) {
		t.Errorf("a small body got %v, want it to pass without a parser", err)
	}

	select {
	case err := <-large:
		t.Fatalf("a large body got %v, want it to wait for a parser", err)
	case <-time.After(20 * time.Millisecond): // it waits however long this takes
	}

	freeOne()
	if err := <-large; !errors.Is(err, errPassed) {
		t.Errorf("a large body got %v once a parser was free, want it to pass", err)
	}
}

func TestNestedStepsShareOneParser(t *testing.T) {
	v := mustLoadValidate(t, "body: {type: string}")
	freeOne := occupyParsers(t)
	freeOne()

	if err := postJSON(endedContext(t), jsonString(memory.SmallBody+1), v, v, v); !errors.Is(err, errPassed) {
		t.Errorf("got %v, want the request to pass", err)
	}
}

func TestWaitForParserEndsWithRequest(t *testing.T) {
	v := mustLoadValidate(t, "body: {type: string}")
	occupyParsers(t)

	// The second request would pass if the first had returned a parser that it never took.
	for i := range 2 {
		if err := postJSON(endedContext(t), jsonString(memory.SmallBody+1), v); !errors.Is(err, context.Canceled) {
			t.Errorf("request %d got %v, want %v", i+1, err, context.Canceled)
		}
	}
}
