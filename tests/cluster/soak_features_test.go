//go:build cluster

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// features are the clients of keys, a quota, canaries and a schedule. Each reports violations as it sees them.
type features struct {
	c       *cluster
	quota   *quotaClient
	running context.Context // done when the clients are to finish what they have begun
	stop    func()
	clients sync.WaitGroup

	keys              map[string]bool // acknowledged keys: whether they are valid or revoked
	promoted, aborted int
	live              string // the text of the last promoted canary

	runsMu sync.Mutex
	runs   map[string]bool // the scheduled times that the job has run for
}

func startFeatures(c *cluster) *features {
	f := &features{c: c, keys: map[string]bool{}, runs: map[string]bool{}, live: "good-0"}
	f.quota = newQuotaClient(c)
	c.putKeyedRoute()
	a, err := c.nodes[0].askOK(http.MethodPost, "/api/v1/apply", respondingRoutes(1, http.StatusOK, f.live))
	c.must(err)
	c.awaitServing(a.header.Get("X-DGate-Index"))
	f.startSchedule()

	f.running, f.stop = context.WithCancel(c.t.Context())
	f.repeat(100*time.Millisecond, func(int) { f.quota.use(f.anyNode()) })
	f.repeat(500*time.Millisecond, f.issueKey)
	f.repeat(time.Second, f.runCanary)
	c.t.Cleanup(f.clients.Wait)
	return f
}

func (c *cluster) putKeyedRoute() {
	c.put("route/default/keyed", map[string]any{
		"paths": []string{"/keyed"},
		"use":   []any{map[string]any{"key-auth": struct{}{}}, map[string]any{"caddy": "respond ok"}},
	})
}

// repeat calls do with 1, 2 and so on, at least three times.
func (f *features) repeat(pause time.Duration, do func(i int)) {
	f.clients.Go(func() {
		for i := 1; (f.running.Err() == nil || i <= 3) && f.c.t.Context().Err() == nil; i++ {
			do(i)
			<-time.After(pause)
		}
	})
}

func (f *features) anyNode() *node { return f.c.nodes[rand.IntN(len(f.c.nodes))] }

// retry calls try with random nodes until it succeeds, which it must within the time of a few faults.
func (f *features) retry(what string, try func(n *node) error) bool {
	for began := time.Now(); f.c.t.Context().Err() == nil; <-time.After(50 * time.Millisecond) {
		err := try(f.anyNode())
		if err == nil {
			return true
		}
		if time.Since(began) > 2*harness.Patience {
			f.c.t.Errorf("%s still fails with %v, want success within %s", what, err, 2*harness.Patience)
			break
		}
	}
	return false
}

// request sends a client's request. The status is 0 if there was no response.
func (n *node) request(path, key string) (status int, body string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	a, err := harness.Do(ctx, harness.Request{URL: n.Site + path, Header: http.Header{"X-Api-Key": {key}}})
	if err != nil {
		return 0, "", err
	}
	return a.Status, a.Body, nil
}

// issueKey creates a key, and revokes every second one. The node that acknowledges a change applies it at once.
func (f *features) issueKey(i int) {
	path, key := fmt.Sprint("/api/v1/key/default/k", i), fmt.Sprint("a-key-for-the-fault-tests-", i)
	change := func(method, body string, valid bool) bool {
		return f.retry(method+" "+path, func(n *node) error {
			a, err := n.askOK(method, path+"?consistency=strong", body)
			// an earlier attempt may have deleted it
			if err != nil && (valid || a == nil || a.status != http.StatusNotFound) {
				return err
			}
			f.keys[key] = valid

			status, _, _ := n.request("/keyed", key)
			if err != nil || status == 0 { // this node did not make the change, or does not respond
				return nil
			}
			if status != keyStatus(valid) {
				f.c.t.Errorf(
					"after %s %s, %s responds with %d, want %d",
					method,
					path,
					n.name,
					status,
					keyStatus(valid),
				)
			}
			return nil
		})
	}
	if change(http.MethodPut, fmt.Sprintf(`{"consumer": "ada", "value": %q}`, key), true) && i%2 == 0 {
		change(http.MethodDelete, "", false)
	}
}

func keyStatus(valid bool) int {
	if valid {
		return http.StatusOK
	}
	return http.StatusUnauthorized
}

// runCanary starts a canary with steps, and sends it requests until it ends. Every third one fails, and must be
// aborted; the others must be promoted.
func (f *features) runCanary(i int) {
	text, status, want := fmt.Sprint("good-", i), http.StatusOK, candidate.Promoted
	if i%3 == 2 {
		text, status, want = fmt.Sprint("bad-", i), http.StatusInternalServerError, candidate.Aborted
	}

	var report struct{ Data candidate.Report }
	read := func(a *answer, err error) error {
		if err != nil {
			return err
		}
		return json.Unmarshal(a.body, &report)
	}

	ended := f.retry("start canary "+text, func(n *node) error {
		return read(n.askOK(
			http.MethodPut,
			"/candidate?canary=50,100&step=1s&minRequests=5&maxLatency=1h&consistency=strong",
			respondingRoutes(1, status, text),
		))
	}) && f.retry("end of canary "+text, func(n *node) error {
		got, body, _ := n.request("/r0", "")
		switch {
		case got == 0, got == http.StatusOK: // no response, or that of a good version
		case body == fmt.Sprint("bad-", i-1): // the node has not yet heard that the previous canary ended
		case got != status || body != text:
			f.c.t.Errorf(
				"during canary %s, %s responds with %d %s, want 200 or the canary's response", text, n.name, got, body,
			)
		}

		if err := read(n.askOK(http.MethodGet, "/candidate?consistency=strong&id="+report.Data.ID, "")); err != nil {
			return err
		}
		if state := report.Data.State; state != candidate.Promoted && state != candidate.Aborted {
			return fmt.Errorf("it is %s: %s", state, report.Data.Waiting)
		}
		return nil
	})

	switch {
	case !ended:
	case report.Data.State != want:
		f.c.t.Errorf("canary %s was %s (%s), want %s", text, report.Data.State, report.Data.Reason, want)
	case want == candidate.Promoted:
		f.promoted, f.live = f.promoted+1, text
	default:
		f.aborted++
	}
}

// startSchedule stores a job that reports its scheduled time to this process every second.
func (f *features) startSchedule() {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		f.runsMu.Lock()
		defer f.runsMu.Unlock()
		if f.runs[r.URL.Path] {
			f.c.t.Errorf("the job ran twice for %s", r.URL.Path)
		}
		f.runs[r.URL.Path] = true
	}))

	f.c.must(server.Listener.Close())
	listener, err := net.Listen("tcp", f.c.net.prefix+".1:0")
	f.c.must(err)
	server.Listener = listener
	server.Start()
	f.c.t.Cleanup(server.Close)

	code := fmt.Appendf(
		nil,
		`export default { async scheduled(run) { await fetch("%s/" + run.scheduledTime, { method: "POST" }) } }`,
		server.URL,
	)

	f.c.put("module/default/job", map[string]any{"payload": code, "schedule": "@every 1s"})
}

func (f *features) runCount() int {
	f.runsMu.Lock()
	defer f.runsMu.Unlock()
	return len(f.runs)
}

// finish stops the clients, checks that every node serves what was acknowledged, and logs the results.
func (f *features) finish() {
	t, runs := f.c.t, f.runCount()
	f.stop()
	f.clients.Wait()
	f.quota.check()

	f.c.must(await(harness.Patience, func() error {
		if f.runCount() == runs {
			return fmt.Errorf("the job does not run after the last fault, and %d times before", runs)
		}
		return nil
	}))

	// so that the log rests
	f.c.put("module/default/job", map[string]any{
		"payload": []byte("export const scheduled = () => {}"), "schedule": "@yearly",
	})
	f.c.awaitSameState()
	wrong := 0

	for _, n := range f.c.nodes {
		if line := regexp.MustCompile(`cannot store the abort.*is at version.*`).FindString(n.Log()); line != "" {
			t.Errorf("%s logs an error because another node has aborted a canary first: %s", n.name, line)
		}
		for key, valid := range f.keys {
			if status, body, _ := n.request("/keyed", key); status != keyStatus(valid) {
				wrong++
				t.Errorf("%s responds to %s with %d %s", n.name, key, status, body)
			}
		}

		f.c.must(await(harness.Patience, func() error {
			if _, body, _ := n.request("/r0", ""); body != f.live {
				return fmt.Errorf("%s serves %s, and the last promoted canary is %s", n.name, body, f.live)
			}
			return nil
		}))
	}

	t.Logf("keys: %d created, every second one revoked, %d wrong responses", len(f.keys), wrong)
	t.Logf("canaries: %d good ones promoted, %d bad ones aborted", f.promoted, f.aborted)
	t.Logf("schedule: %d runs for different times", f.runCount())
	t.Logf("quota: %s", f.quota)
}
