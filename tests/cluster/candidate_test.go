//go:build cluster

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// respondingRoutes returns operations that make so many routes answer with a text, and a status.
func respondingRoutes(routes int, status int, text string) string {
	code := fmt.Sprintf("export const requestHandler = () => new Response(%q, { status: %d })", text, status)
	ops := []map[string]any{{"kind": "module", "put": map[string]any{"name": "text-" + text, "payload": []byte(code)}}}
	for i := range routes {
		ops = append(ops, map[string]any{"kind": "route", "put": map[string]any{
			"name": fmt.Sprint("r", i), "paths": []string{fmt.Sprint("/r", i)}, "methods": []string{"GET"},
			"modules": []string{"text-" + text},
		}})
	}

	data, err := json.Marshal(map[string]any{"operations": ops})
	if err != nil {
		panic(err)
	}
	return string(data)
}

func (n *node) candidateReport() (*candidate.Report, error) {
	a, err := n.askOK(http.MethodGet, "/candidate", "")
	if err != nil {
		return nil, err
	}
	var answer struct{ Data *candidate.Report }
	return answer.Data, errors.Join(json.Unmarshal(a.body, &answer), nil)
}

// startCanary has a canary begin, as soon as all members are known to understand it.
func (c *cluster) startCanary(query, body string) {
	c.t.Helper()
	c.must(await(harness.Patience, func() error {
		_, err := c.nodes[1].askOK(http.MethodPut, "/candidate?"+query, body)
		return err
	}))
}

// TestCanary: a canary that fails is aborted once for all nodes, by what they have seen together.
func TestCanary(t *testing.T) {
	rounds(t, 1, 1)
	c := startCluster(t, 3)
	_, err := c.nodes[0].askOK(http.MethodPost, "/api/v1/apply", respondingRoutes(1, 200, "old"))
	c.must(err)
	c.startCanary("canary=100", respondingRoutes(1, 500, "new"))
	c.must(await(harness.Patience, func() error { // each serves by it
		return each(c.nodes, func(n *node) error { _, err := n.candidateReport(); return err })
	}))

	for i := range 20 { // just enough to judge, and only for who knows what all nodes have seen
		n := c.nodes[i%3]
		a, err := harness.Get(n.Site + "/r0")
		c.must(err)
		if a.Status != http.StatusInternalServerError || a.Body != "new" {
			t.Errorf(`GET /r0 at %s = %s, want the canary's 500 "new"`, n.name, a)
		}
	}

	c.must(await(harness.Patience, func() error {
		return each(c.nodes, func(n *node) error {
			if r, err := n.candidateReport(); err != nil || r.State != candidate.Aborted ||
				!strings.Contains(r.Reason, "20 of 20 requests have failed") {
				return fmt.Errorf("report at %s = %+v, %w; want an abort after 20 of 20 failures", n.name, r, err)
			}
			a, err := harness.Get(n.Site + "/r0")
			if err == nil && a.Body != "old" {
				err = fmt.Errorf(`GET /r0 at %s after the abort = %s, want "old"`, n.name, a)
			}
			return err
		})
	}))

	c.must(await(harness.Patience, func() error { // whoever does it says so afterwards
		told := 0
		for _, n := range c.nodes {
			told += strings.Count(n.Log(), "the canary was aborted")
		}
		if told != 1 {
			return fmt.Errorf("%d nodes have aborted it", told)
		}
		return nil
	}))
}

// TestPromoteWithoutLeader: the leader is killed while a candidate is promoted. All nodes have all of it then, or
// nothing.
func TestPromoteWithoutLeader(t *testing.T) {
	const routes = 30
	count := rounds(t, 2, 50)
	c := startCluster(t, 3)
	now := "text0"
	_, err := c.nodes[0].askOK(http.MethodPost, "/api/v1/apply", respondingRoutes(routes, 200, now))
	c.must(err)

	made := 0
	for round := range count {
		next := fmt.Sprint("text", round+1)
		c.startCanary("rehearse=1h", respondingRoutes(routes, 200, next)) // which serves nobody
		leader := c.awaitLeader()
		by := c.nodes[rand.IntN(len(c.nodes))]
		promoted := make(chan bool, 1)

		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			a, err := by.ask(ctx, http.MethodPost, "/candidate/promote", "")
			promoted <- err == nil && a.status == http.StatusOK
		}()

		<-time.After(rand.N(15 * time.Millisecond))
		c.must(leader.kill())
		answered := <-promoted
		c.must(leader.start())
		c.awaitComplete(3)
		c.awaitSameState()

		ended, err := c.nodes[0].ask(t.Context(), http.MethodDelete, "/candidate", "")
		c.must(err)
		switch { // one that was promoted is gone
		case ended.status == http.StatusNotFound:
			now = next
			made++
		case answered || ended.status != http.StatusOK:
			t.Fatalf("promoted: %t, but then it is ended with status %d", answered, ended.status)
		}

		c.must(await(harness.Patience, func() error { // what a node knows is in use a little later
			texts := map[string]int{}
			for _, n := range c.nodes {
				for i := range routes {
					a, err := harness.Get(fmt.Sprint(n.Site, "/r", i))
					if err != nil {
						return err
					}
					texts[a.Body]++
				}
			}
			if texts[now] != 3*routes {
				return fmt.Errorf("the nodes answer %v, want %s", texts, now)
			}

			return nil
		}))
	}

	t.Logf("%d of %d were promoted", made, count)
}

// A node that has lost its leader stops a failing canary by itself, and stores the abort when it has one again.
func TestCanaryWithoutLeader(t *testing.T) {
	rounds(t, 1, 1)
	c := startCluster(t, 3)
	left := c.nodes[1]
	_, err := left.askOK(http.MethodPost, "/api/v1/apply", respondingRoutes(1, 200, "old"))
	c.must(err)
	c.startCanary("canary=100&step=1s", respondingRoutes(1, 500, "new"))
	for _, n := range c.others(left) {
		c.must(n.kill())
	}

	c.must(await(harness.Patience, func() error {
		a, err := harness.Get(left.Site + "/r0")
		if err == nil && a.Body != "old" {
			err = fmt.Errorf("the node still responds with %s", a)
		}
		return err
	}))

	for _, n := range c.others(left) {
		c.must(n.start())
	}
	c.must(await(harness.Patience, func() error {
		return each(c.nodes, func(n *node) error {
			a, err := n.askOK(http.MethodGet, "/history", "")
			if err == nil && !strings.Contains(string(a.body), `"action":"aborted"`) {
				err = fmt.Errorf("%s: the history has no abort: %s", n.name, a.body)
			}
			return err
		})
	}))
}

// A follower that lags takes its candidate from the current state, and any leader advances it.
func TestCanaryStepsAfterFailover(t *testing.T) {
	rounds(t, 1, 1)
	c := startCluster(t, 3)
	leader := c.awaitLeader()
	follower := c.followers(leader)[0]
	_, err := leader.askOK(http.MethodPost, "/api/v1/apply", respondingRoutes(1, 200, "old"))
	c.must(err)

	_, err = follower.askOK(http.MethodPut, "/candidate?canary=50,100&step=1s", respondingRoutes(1, 200, "new"))
	c.must(err)
	c.must(leader.kill())
	c.must(await(harness.Patience, func() error {
		if _, err := harness.Get(follower.Site + "/r0"); err != nil {
			return err
		}
		a, err := follower.askOK(http.MethodGet, "/api/v1/route/default/r0", "")
		if err == nil && !strings.Contains(string(a.body), "text-new") {
			err = fmt.Errorf("the canary is not promoted: %s", a.body)
		}
		return err
	}))
}
