package model

import (
	"net/http"
	"path"
	"testing"
	"time"
)

// playTimers records, for each way of using hooks, what becomes of a response that lasts longer than the hook's timers.
func playTimers(t *testing.T, b build) transcript {
	return playInEachForm(t, b, outlastTimers)
}

func outlastTimers(t *testing.T, g *streamGateway) transcript {
	// A route gets no second request meanwhile, before which its VM would run the timers of the first.
	responses := map[string]*http.Response{}
	var longest time.Duration
	for _, module := range g.modules {
		response, timer := g.openBeforeTimer(t, module)
		responses[module] = response
		longest = max(longest, timer)
	}

	g.awaitTimers(t, longest)
	g.endResponses()

	results := transcript{}
	for module, response := range responses {
		results[path.Join("timers", module, g.form)] = "response: " + readOutcome(response) + "\n"
	}
	return results
}

// openBeforeTimer returns a response whose header has arrived before the hook's timer was due, and that timer's
// duration. A busy machine may need several attempts, each with a longer timer.
func (g *streamGateway) openBeforeTimer(t *testing.T, module string) (*http.Response, time.Duration) {
	for timer := 500 * time.Millisecond; ; timer *= 2 {
		began := time.Now()
		response := g.open(t, module, timer)
		if time.Since(began) < timer {
			return response, timer
		}
		response.Body.Close()
	}
}

// awaitTimers returns when the timers that hooks have set, up to a duration, have had their chance to run.
//
// A timer that is held back causes no event, so this waits for a longer one in the same gateway. Unlike a sleep in the
// test, that is late too if the gateway gets no processor.
func (g *streamGateway) awaitTimers(t *testing.T, longest time.Duration) {
	source := hookWith("requestHandler", `await new Promise((resolve) => setTimeout(resolve, delay));
		return new Response("due");`)
	if !g.addModule(t, "clock", source) {
		t.FailNow()
	}

	got := readOutcome(g.open(t, "clock", longest+time.Second))
	if want := `200, "due"`; got != want {
		t.Fatalf("the hook that waits for a timer on %s: got %s, want %s", g.caddy.Program, got, want)
	}
}
