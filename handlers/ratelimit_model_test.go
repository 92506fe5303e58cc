package handlers

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// This file has the model for TestLimitsAgainstModel: a log of admitted requests, and which nodes must know of each.

// modelLimit is a rate-limit step.
type modelLimit struct {
	name, window, by string
	writes           bool // whether it has a condition that selects POST
	tokens           bool // whether it counts the cost of requests
	limit, burst     int  // the plan gold has goldFactor times the limit
}

const (
	goldFactor = 6
	maxCost    = 100 // in tokens
)

var modelWindows = map[string]time.Duration{"20s": 20 * time.Second, "1h": time.Hour, "30d": 30 * 24 * time.Hour}

// modelZone changes to daylight saving time on 2000-03-26.
const modelZone = "Europe/Berlin"

// modelConfig has the limits of the namespace, by "", and of the routes a and b.
type modelConfig map[string][]modelLimit

func randomConfig(random *rand.Rand) modelConfig {
	kinds := []modelLimit{
		{window: "30d"},
		{window: "30d"},
		{window: "1h"},
		{window: "20s"},
		{window: "1h", writes: true},
		{window: "1h", by: "{path.id}"},
		{window: "day"},
		{window: "month", name: "api"},
		{window: "1h", name: "api"},
		{window: "1h", tokens: true},
		{window: "day", tokens: true},
		{window: "month", name: "api", tokens: true},
	}

	config := modelConfig{}
	for owner, most := range map[string]int{"": 2, "a": 4, "b": 3} {
		config[owner] = make([]modelLimit, most)
	}
	for _, owner := range []string{"", "a", "b"} {
		config[owner] = config[owner][:random.IntN(len(config[owner]))]
		for i := range config[owner] {
			l := kinds[random.IntN(len(kinds))]
			l.limit = 1 + random.IntN(6)
			if l.tokens {
				l.limit *= maxCost
			} else if modelWindows[l.window] != 0 && random.IntN(6) == 0 {
				l.burst = 1 + random.IntN(l.limit)
			}
			config[owner][i] = l
		}
	}

	return config
}

// use returns the list of an owner in JSON.
func (c modelConfig) use(owner string) []byte {
	var steps []string
	for _, l := range c[owner] {
		step := fmt.Sprintf(
			`{"rate-limit": {"limit": %d, "burst": %d, "window": %q, "by": %q, "name": %q, "plans": {"gold": %d}`,
			l.limit, l.burst, l.window, l.by, l.name, goldFactor*l.limit,
		)
		if l.tokens {
			step += `, "count": "tokens"`
		}
		if modelWindows[l.window] == 0 {
			step += `, "timezone": "` + modelZone + `"`
		}

		step += "}"
		if l.writes {
			step += `, "when": "method('POST')"`
		}
		steps = append(steps, step+"}")
	}
	if slices.ContainsFunc(c[owner], func(l modelLimit) bool { return l.tokens }) {
		steps = slices.Insert(steps, c[owner][0].limit/maxCost%2, `{"llm": {}}`)
	}

	return []byte("[" + strings.Join(steps, ",") + "]")
}

// modelRequest is a request of ada, or of one address in either spelling.
type modelRequest struct {
	node, cost                int
	route, id                 string
	post, gold, guest, mapped bool
}

// modelCheck is a limit that applies to a request.
type modelCheck struct {
	modelLimit
	counter string
	cost    int
}

func (c modelConfig) checks(r modelRequest) (all []modelCheck) {
	for _, owner := range []string{"", r.route} {
		for _, l := range c[owner] {
			if l.writes && !r.post {
				continue
			}
			if r.gold && !r.guest {
				l.limit *= goldFactor
			}

			counter := fmt.Sprint(owner, "/", l.window, l.by, l.writes)
			if l.name != "" {
				counter = l.name + " " + l.window
			}
			if l.by != "" {
				counter += r.id
			} else {
				counter += fmt.Sprint(r.guest)
			}

			cost := 1
			if l.tokens {
				counter, cost = counter+" tokens", r.cost
			}
			all = append(all, modelCheck{l, counter, cost})
		}
	}

	return all
}

// admission is one count.
type admission struct {
	at      time.Time
	cost    int
	durable bool
	origin  int     // the node that admitted it, or -1 after that has restarted
	known   [3]bool // the nodes that must know of it
	saved   [3]bool // and must have saved it
	hops    int     // restarts and reconnections since, each of which may relay it
}

type limitModel struct {
	zone   *time.Location
	log    map[string][]*admission // by counter
	excess map[string]time.Time    // when a node last exceeded the limit because it lacked news
}

func (m *limitModel) all(yield func(*admission) bool) {
	for _, list := range m.log {
		for _, a := range list {
			if !yield(a) {
				return
			}
		}
	}
}

// count returns how many admissions a node must count, how many it may count, and whether it may lack some of those.
func (m *limitModel) count(c modelCheck, node int, now time.Time) (must, may int, lacks bool) {
	window, layout := modelWindows[c.window], map[string]string{"day": time.DateOnly, "month": "2006-01"}[c.window]
	for _, a := range m.log[c.counter] {
		age := now.Sub(a.at)
		inside, near := age < window, age < window+window*time.Duration(2+a.hops)/16+time.Second
		if window == 0 {
			inside = a.at.In(m.zone).Format(layout) == now.In(m.zone).Format(layout)
			near = inside
		}
		if inside && a.known[node] {
			must += a.cost
		}
		if near {
			may, lacks = may+a.cost, lacks || !a.known[node]
		}
	}

	return must, may, lacks
}

// inDebt reports whether a counter may still be paying for an excess, of at most one limit for each node.
func (m *limitModel) inDebt(c modelCheck, now time.Time) bool {
	return now.Sub(m.excess[c.counter]) < 4*modelWindows[c.window]
}

// admitted checks and records an admission.
func (m *limitModel) admitted(checks []modelCheck, node int, now time.Time) error {
	for _, c := range checks {
		must, may, lacks := m.count(c, node, now)
		if must >= c.limit {
			return fmt.Errorf("admitted at a count of %d: %+v", must, c)
		}
		if may >= c.limit && lacks && !c.tokens {
			m.excess[c.counter] = now
		}
	}

	for i, c := range checks {
		if slices.IndexFunc(checks, func(other modelCheck) bool { return other.counter == c.counter }) == i {
			a := &admission{at: now, cost: c.cost, origin: node, durable: c.window != "20s"}
			a.known[node] = true
			m.log[c.counter] = append(m.log[c.counter], a)
		}
	}

	return nil
}

// rejected checks that some limit justifies a rejection and its wait.
func (m *limitModel) rejected(checks []modelCheck, node int, now time.Time, wait time.Duration) error {
	for _, c := range checks {
		_, may, _ := m.count(c, node, now.Add(wait-time.Second-time.Millisecond)) // Retry-After is rounded up
		if may >= c.limit || (c.burst != 0 && may >= 1) || m.inDebt(c, now) {
			return nil
		}
	}
	return fmt.Errorf("rejected for %s, although all limits have room before that: %+v", wait, checks)
}
