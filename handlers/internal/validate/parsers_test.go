package validate

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// withOneParser runs a test in a synctest bubble, as on a machine with one processor.
func withOneParser(t *testing.T, test func(*testing.T, *Validate)) {
	t.Helper()
	v := mustLoad(t, "body: {type: string}")

	original := busyParsers
	defer func() { busyParsers = original }()

	synctest.Test(t, func(t *testing.T) {
		parsers := make(chan struct{}, 1)
		busyParsers = func() chan struct{} { return parsers }
		test(t, v)
	})
}

// errPassed is the result of a request that has passed all steps.
var errPassed = errors.New("passed")

// startPost sends a JSON string of the given size through nested steps, and returns a channel for the result.
func startPost(ctx context.Context, size int, steps ...*Validate) <-chan error {
	body := `"` + strings.Repeat("x", size-2) + `"`
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()

	handler := caddyhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return errPassed })
	for _, step := range steps {
		next := handler
		handler = func(w http.ResponseWriter, r *http.Request) error { return step.ServeHTTP(w, r, next) }
	}

	result := make(chan error, 1)
	go func() { result <- handler(w, caddyhttp.PrepareRequest(r, caddy.NewReplacer(), w, nil)) }()
	return result
}

func TestLargeBodyWaitsForParser(t *testing.T) {
	withOneParser(t, func(t *testing.T, v *Validate) {
		busyParsers() <- struct{}{}
		large := startPost(t.Context(), memory.SmallBody+1, v)
		if err := <-startPost(t.Context(), memory.SmallBody, v); !errors.Is(err, errPassed) {
			t.Errorf("a small body got %v, want it to pass without a parser", err)
		}

		synctest.Wait()
		if len(large) > 0 {
			t.Fatalf("a large body got %v, want it to wait for the parser", <-large)
		}

		returnParser()
		if err := <-large; !errors.Is(err, errPassed) {
			t.Errorf("a large body got %v once the parser was free, want it to pass", err)
		}
	})
}

func TestNestedStepsShareOneParser(t *testing.T) {
	withOneParser(t, func(t *testing.T, v *Validate) {
		var results []<-chan error
		for range 4 {
			results = append(results, startPost(t.Context(), memory.SmallBody+1, v, v, v))
		}

		for _, result := range results {
			if err := <-result; !errors.Is(err, errPassed) {
				t.Errorf("got %v, want the request to pass", err)
			}
		}
	})
}

func TestWaitForParserEndsWithRequest(t *testing.T) {
	withOneParser(t, func(t *testing.T, v *Validate) {
		busyParsers() <- struct{}{}
		ctx, leave := context.WithCancel(t.Context())
		result := startPost(ctx, memory.SmallBody+1, v)
		synctest.Wait()

		leave()
		if err := <-result; !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
		if got := len(busyParsers()); got != 1 {
			t.Errorf("%d parsers are busy, want 1", got)
		}
	})
}
