package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// burst is what some clients have seen.
type burst struct {
	perSecond float64
	processor float64 // seconds for each request
	p99       time.Duration
	memory    float64 // of the gateway, in bytes
}

const burstTime = 2 * time.Second

// BenchmarkCandidate compares requests without a candidate, during rehearsals, and with a canary. All take turns;
// each round has 2 seconds of 16 clients that ask without a pause, and 2 seconds of 500 requests a second.
func BenchmarkCandidate(b *testing.B) {
	up := httptest.NewServer(
		http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"hello":"world"}`)
		}),
	)
	b.Cleanup(up.Close)

	g := fixture.Start(b, "")
	g.Service("up", nil, up.URL)
	g.Service("other", nil, up.URL)
	const code = `export const requestModifier = (ctx) => { ctx.request().headers.set("X-User", ctx.request().headers.get("X-Customer") || "none"); };`
	g.Route("plain", "up", "", nil)
	g.Route("module", "up", code, nil)

	plain := fixture.Operation{Kind: "service", Put: fields{"name": "up", "urls": []string{up.URL}, "retries": 1}}
	modes := []struct {
		name, query, path string
		change            fixture.Operation
	}{
		{"none", "", "/plain/1", fixture.Operation{}},
		{
			"rehearsal-elsewhere",
			"rehearse=1h",
			"/plain/1",
			fixture.Operation{Kind: "service", Put: fields{"name": "other", "urls": []string{up.URL}, "retries": 1}},
		},
		{"rehearsal", "rehearse=1h", "/plain/1", plain},
		{"canary", "canary=5", "/plain/1", plain},
		{"module-none", "", "/module/1", fixture.Operation{}},
		{
			"module-rehearsal",
			"rehearse=1h",
			"/module/1",
			fixture.Operation{Kind: "module", Put: fields{"name": "module", "payload": []byte(code + "\n")}},
		},
		{
			"module-canary",
			"canary=5",
			"/module/1",
			fixture.Operation{Kind: "module", Put: fields{"name": "module", "payload": []byte(code + "\n")}},
		},
	}

	seen := make([][]burst, len(modes))
	for b.Loop() {
		for i, m := range modes {
			if m.query != "" {
				data, err := json.Marshal(fields{"operations": []fixture.Operation{m.change}})
				if err == nil {
					err = harness.Put(g.Admin+"/dgate/candidate?"+m.query, string(data))
				}
				if err != nil {
					b.Fatal(err)
				}
			}

			seen[i] = append(seen[i], measureUnderLoad(g, m.path))
			if m.query != "" {
				g.Do(harness.Request{Method: "DELETE", URL: g.Admin + "/dgate/candidate"})
			}
		}
	}

	for i, m := range modes {
		b.Logf("%-20s %s", m.name, median(seen[i]))
	}
}

func median(all []burst) string {
	middle := func(value func(burst) float64) float64 {
		values := make([]float64, len(all))
		for i, one := range all {
			values[i] = value(one)
		}
		slices.Sort(values)
		return values[len(values)/2]
	}

	return fmt.Sprintf(
		"%5.0f requests/s; at 500 requests/s %3.0f µs of processor time each, 99th percentile %4.1f ms, %3.0f MiB",
		middle(func(b burst) float64 { return b.perSecond }),
		middle(func(b burst) float64 { return b.processor * 1e6 }),
		middle(func(b burst) float64 { return b.p99.Seconds() * 1000 }),
		middle(func(b burst) float64 { return b.memory / (1 << 20) }),
	)
}

// measureUnderLoad measures one round.
func measureUnderLoad(g *fixture.Gateway, path string) (l burst) {
	var count atomic.Int64
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}
	defer client.CloseIdleConnections()
	ask := func() {
		res, err := client.Get(g.Site + path)
		if err != nil {
			g.T.Error(err)
			return
		}
		_, _ = io.Copy(io.Discard, res.Body)
		_ = res.Body.Close()
		if res.StatusCode != http.StatusOK {
			g.T.Errorf("GET %s under load = %s, want status 200", path, res.Status)
		}
	}

	var clients sync.WaitGroup
	end := time.Now().Add(burstTime)
	for range 16 {
		clients.Go(func() {
			for time.Now().Before(end) {
				ask()
				count.Add(1)
			}
		})
	}

	clients.Wait()
	l.perSecond = float64(count.Load()) / burstTime.Seconds()

	const clientsAtPace, pace = 10, 20 * time.Millisecond
	before := metric(g, "process_cpu_seconds_total")
	took := make([][]time.Duration, clientsAtPace)
	for i := range took {
		clients.Go(func() {
			<-time.After(pace * time.Duration(i) / clientsAtPace)
			tick := time.NewTicker(pace)
			defer tick.Stop()
			for range burstTime / pace {
				<-tick.C
				began := time.Now()
				ask()
				took[i] = append(took[i], time.Since(began))
			}
		})
	}

	clients.Wait()
	all := slices.Concat(took...)
	slices.Sort(all)
	l.p99 = all[len(all)*99/100]
	l.processor = (metric(g, "process_cpu_seconds_total") - before) / float64(len(all))
	l.memory = metric(g, "process_resident_memory_bytes")
	return l
}

// metric is a value of Caddy's own metrics.
func metric(g *fixture.Gateway, name string) float64 {
	g.T.Helper()
	page := g.Do(harness.Request{URL: g.Admin + "/metrics"}).Body
	for line := range strings.Lines(page) {
		if text, found := strings.CutPrefix(line, name+" "); found {
			value, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
			if err != nil {
				g.T.Fatal(err)
			}
			return value
		}
	}

	g.T.Fatalf("no metric %s", name)
	return 0
}
