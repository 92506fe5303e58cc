package model

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// streamGateway is a gateway whose upstream keeps each response open until [streamGateway.endResponses].
// It has a route for each way of using hooks that can pass such a response on.
type streamGateway struct {
	*hookGateway
	form    string
	modules []string // sorted; each has a route of its name

	endMu sync.Mutex
	end   chan struct{} // is closed to end the responses that are open
}

// A streamScenario is the part of a scenario that one gateway plays.
type streamScenario func(*testing.T, *streamGateway) transcript

// playInEachForm starts a gateway with the given limits for each form. They play at once, because they mostly wait.
func playInEachForm(t *testing.T, b build, play streamScenario, limits ...string) transcript {
	parts := make([]transcript, len(forms))
	var running sync.WaitGroup
	for i, form := range forms {
		running.Go(func() {
			t.Run(form, func(t *testing.T) { parts[i] = play(t, startStreamGateway(t, b, form, limits)) })
		})
	}
	running.Wait()

	results := transcript{}
	for _, part := range parts {
		maps.Copy(results, part)
	}
	return results
}

func startStreamGateway(t *testing.T, b build, form string, limits []string) *streamGateway {
	g := &streamGateway{hookGateway: startHookGateway(t, b, limits...), form: form, end: make(chan struct{})}

	upstream := httptest.NewServer(http.HandlerFunc(g.serveEvents))
	t.Cleanup(upstream.Close)
	t.Cleanup(g.endResponses) // Close waits for them
	g.upstream = upstream.URL
	g.createNamespace(t, b, form)

	sources := hookSources()
	maps.Copy(sources, streamHabits)
	for _, module := range slices.Sorted(maps.Keys(sources)) {
		if slices.Contains(awaitWholeBody, module) {
			continue
		}

		if g.addModule(t, module, sources[module]) {
			g.modules = append(g.modules, module)
		} else if form == "use" { // the other forms rightly refuse some
			b.refuses(t, module)
		}
	}

	return g
}

// addModule stores a module with a route of its name, and reports whether the gateway has accepted them.
func (g *streamGateway) addModule(t *testing.T, name, source string) bool {
	source = strings.ReplaceAll(source, "UPSTREAM", g.upstream)
	return tryApply(t, g.caddy,
		putOperation("module", g.form, name, originalModule(source)),
		putOperation("route", g.form, name, hookRoute(name, name, source, g.form, surrounding{})),
	)
}

func (g *streamGateway) serveEvents(w http.ResponseWriter, r *http.Request) {
	g.endMu.Lock()
	end := g.end
	g.endMu.Unlock()

	w.Header().Set("Content-Type", "text/event-stream")
	io.WriteString(w, "data: first\n\n")
	w.(http.Flusher).Flush()

	select {
	case <-end:
		io.WriteString(w, "data: last\n\n")
	case <-r.Context().Done():
	}
}

// endResponses lets the upstream complete the responses that it has begun. Later ones stay open again.
func (g *streamGateway) endResponses() {
	g.endMu.Lock()
	defer g.endMu.Unlock()
	close(g.end)
	g.end = make(chan struct{})
}

// open sends a request to a module's route, and returns when the response's header has arrived.
// A module that sets a timer gives it the given duration.
func (g *streamGateway) open(t *testing.T, module string, timer time.Duration) *http.Response {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	t.Cleanup(cancel)

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, g.caddy.Site+"/"+module+"/events", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("X-API-Key", keyValue(g.form, "ada", 1000))
	request.Header.Set("X-Timer", strconv.FormatInt(timer.Milliseconds(), 10))

	response, err := harness.Client.Do(request)
	if err != nil {
		t.Fatalf(
			"%s on %s: got %v, want a header. If the module waits for the whole body, list it in awaitWholeBody",
			module, g.caddy.Program, err,
		)
	}
	return response
}

// readOutcome reads a response to its end, and describes it in one line.
func readOutcome(response *http.Response) string {
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err != nil { // how much has arrived before depends on timing
		return fmt.Sprintf("%d, aborted", response.StatusCode)
	}
	return maskUnstable(fmt.Sprintf("%d, %q", response.StatusCode, body))
}
