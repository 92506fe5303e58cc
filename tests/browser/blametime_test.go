package browser

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// nextBar waits until a step of the statistics begins.
func nextBar(t *testing.T, c *harness.Caddy) {
	t.Helper()
	<-time.After(time.Until(time.Now().Truncate(barWidth).Add(barWidth)))
	if _, err := harness.Get(c.Admin + "/dgate/stats"); err != nil { // takes a sample, which ends the previous bar
		t.Fatal(err)
	}
}

// faultyShop is a namespace with one route, which a fault will break.
type faultyShop struct {
	t          *testing.T
	c          *harness.Caddy
	name, path string
	upstream   *harness.Upstream

	cause   string               // what the console must list; empty until the fault
	changes map[string]time.Time // the harmless ones, with the time when they were done
	healthy []time.Time          // when each successful request was sent
	failed  time.Time            // when the first failed one was sent
	tone    string               // of its bar in the chart
}

func (s *faultyShop) put(kind, name, body string) string {
	put(s.t, s.c, kind+"/"+s.name+"/"+name, body)
	return fmt.Sprintf("%s %s/%s", kind, s.name, name)
}

func (s *faultyShop) open() {
	put(s.t, s.c, "namespace/"+s.name, `{}`)
	s.put("domain", "shop", `{"patterns": ["`+s.name+`.test"]}`)
	s.put("service", "app", `{"urls": ["`+s.upstream.URL+`"]}`)
	s.put("secret", "settings", `{"data": "{}"}`)
	s.put("module", "hook", moduleOf(`import { getSecret } from "dgate/secret";
		export const requestModifier = () => { JSON.parse(getSecret("SETTINGS".toLowerCase())); };`))
	s.put("consumer", "globex", `{}`)
	s.put("key", "prod", `{"consumer": "globex", "value": "`+shopKey+`"}`)

	route := s.put(
		"route", "orders", `{"paths": ["/orders/*"], "service": "app", "modules": ["hook"], "use": [{"key-auth": {}}]}`,
	)
	s.changes = map[string]time.Time{"created " + route: time.Now()}
}

func (s *faultyShop) changeHarmlessly() {
	change := s.put("consumer", fmt.Sprintf("c%02d-harmless", len(s.changes)), `{}`)
	s.changes[change] = time.Now()
}

func (s *faultyShop) request() {
	sent := time.Now()
	got, err := harness.Do(s.t.Context(), harness.Request{
		URL: s.c.Site + s.path, Header: http.Header{"Host": {s.name + ".test"}, "X-Api-Key": {shopKey}},
	})

	switch {
	case err != nil || (got.Status == http.StatusOK) != (s.cause == ""):
		s.t.Fatalf("%s after %q: %v, %v", s.name, s.cause, got, err)
	case s.cause == "":
		s.healthy = append(s.healthy, sent)
	case s.failed.IsZero():
		s.failed, s.tone = sent, map[int]string{4: "tone-client", 5: "tone-server"}[got.Status/100]
	}
}

// clearedChanges returns the changes that a healthy step has followed.
func (s *faultyShop) clearedChanges() (changes []string) {
	var step time.Time
	for _, sent := range s.healthy {
		if sent.Before(s.failed.Truncate(barWidth)) {
			step = sent.Truncate(barWidth)
		}
	}

	for change, done := range s.changes {
		if done.Before(step) {
			changes = append(changes, change)
		}
	}
	return changes
}

const noCause = "No change or event was recorded"

// shopFaults break a shop, and return what the console must say.
var shopFaults = []func(*faultyShop) string{
	func(s *faultyShop) string { s.path += "?status=500"; return noCause },
	func(s *faultyShop) string { s.upstream.Close(); return "of appfailing" },
	func(s *faultyShop) string { return "changed " + s.put("secret", "settings", `{"data": "<"}`) },
	func(s *faultyShop) string {
		return "changed " + s.put("key", "prod", `{"consumer": "globex", "value": "new-`+shopKey+`"}`)
	},
	func(s *faultyShop) string {
		return "changed " + s.put("module", "hook", moduleOf(`export const requestModifier = () => { throw 1 };`))
	},
	func(s *faultyShop) string {
		return "changed " + s.put("route", "orders", `{"paths": ["/moved"], "service": "app"}`)
	},
	func(s *faultyShop) string {
		const closer = `{"paths": ["/orders/7"], "service": "app", "use": [{"ip": {"allow": ["192.0.2.1"]}}]}`
		return "created " + s.put("route", "closer", closer)
	},
}

// Faults happen at random among harmless changes and requests. The cause is listed, and no change that was followed by
// a healthy step is.
func TestBlameByTime(t *testing.T) {
	mark.Thorough(t)
	shopsPerFault := mark.Sample(t, 1, 2)
	t.Parallel()
	random := seedtest.Rand(7, 2)
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	shops := make([]*faultyShop, shopsPerFault*len(shopFaults))

	for i := range shops {
		shops[i] = &faultyShop{
			t: t, c: c, name: fmt.Sprint("shop", i), path: "/orders/7",
			upstream: harness.NewUpstream(t, "up", harness.HTTP),
		}
		shops[i].open()
		shops[i].changeHarmlessly()
	}

	const bars = 3
	for bar := range bars {
		nextBar(t, c)
		for i, s := range shops {
			kind := i % len(shopFaults)
			actions := []func(){s.request, s.request, s.changeHarmlessly, s.changeHarmlessly}
			if kind == 0 { // nothing is recorded around this fault
				actions = actions[:2]
			}

			due := bar == bars-1 || (bar > 0 && random.IntN(2) == 0)
			if due && s.cause == "" {
				actions = append(actions, func() { s.cause = shopFaults[kind](s) })
			}
			for _, n := range random.Perm(len(actions)) {
				actions[n]()
			}

			s.request()
		}
	}

	v := visitor{page: openConsole(t, b, c.Site)}
	for _, s := range shops {
		v.visit("#/history")
		v.choose(".switcher", s.name)
		v.visit("#/overview/1h")
		v.clickSpike(s.tone)
		v.see(".inspector :is(.began ~ .changes, .nothing)", s.cause)
		if s.cause == noCause {
			v.see(".causes li", "responded with 500")
		}

		listed := v.run(`document.querySelector(".inspector .began ~ .changes")?.textContent ?? ""`)
		for _, change := range s.clearedChanges() {
			if strings.Contains(listed, change) {
				t.Errorf("a healthy step has followed %s: %s", change, listed)
			}
		}
	}
}

// A later bar of an incident is compared with the time before the incident, and not with its first failures.
func TestTrendOfOngoingIncident(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	put(t, c, "service/default/shop", `{"urls": ["`+harness.NewUpstream(t, "up", harness.HTTP).URL+`"]}`)
	put(t, c, "route/default/orders", `{"paths": ["/orders"], "service": "shop"}`)

	send(t, c, 20, "/orders", "", http.StatusOK)
	nextBar(t, c)
	send(t, c, 20, "/orders", "", http.StatusOK)
	send(t, c, 1, "/orders?status=500", "", http.StatusInternalServerError) // too few to make this bar unhealthy
	nextBar(t, c)
	send(t, c, 5, "/orders?status=500", "", http.StatusInternalServerError)
	nextBar(t, c)
	bar := time.Now().Truncate(barWidth)
	send(t, c, 20, "/orders?status=500", "", http.StatusInternalServerError)

	v := visitor{page: openConsole(t, b, c.Site)}
	v.visit(fmt.Sprintf("#/overview/%d-%d", bar.UnixMilli(), time.Now().Add(barWidth).UnixMilli()))
	v.clickSpike("tone-server")
	v.see(".causes li", "Trend")

	if got := v.run(`document.querySelector(".causes li").textContent`); !strings.Contains(got, "Trend new") {
		t.Errorf("the cause is %q, want it to have the trend new", got)
	}
}
