//go:build cluster

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// quotaClient uses a quota, and knows the bounds of its count. Counts bypass the log: a killed node may lose those
// that it has admitted since the last check, and killing all nodes those since they were last saved.
type quotaClient struct {
	c *cluster

	mu                sync.Mutex    // held during a request, so that a check sees none in progress
	agreed            int           // the count at the last check
	since             map[*node]int // requests admitted after that
	forgiven          map[*node]bool
	admitted, unknown int // all requests with the status 200, and without a response
}

func newQuotaClient(c *cluster) *quotaClient {
	c.putQuota(0)
	c.put("consumer/default/ada", map[string]any{})
	c.put("key/default/quota", map[string]any{"consumer": "ada", "value": quotaKey})
	return &quotaClient{c: c, since: map[*node]int{}, forgiven: map[*node]bool{}}
}

func (q *quotaClient) use(n *node) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch status, body, err := n.request("/limited", quotaKey); {
	case status == http.StatusOK:
		q.admitted++
		q.since[n]++
	case status != 0:
		q.c.t.Errorf("%s responds to a valid key with %d %s", n.name, status, body)
	case !refusedToConnect(err):
		q.unknown++
	}
}

// allowForKill lowers the bound of the next check.
func (q *quotaClient) allowForKill(nodes []*node, all bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, n := range nodes {
		q.forgiven[n] = true
	}
	if all {
		q.agreed = 0
	}
}

// check waits until all nodes report the same count, within its bounds.
func (q *quotaClient) check() {
	q.mu.Lock()
	defer q.mu.Unlock()
	least, most := q.agreed, q.admitted+q.unknown
	for n, count := range q.since {
		if !q.forgiven[n] {
			least += count
		}
	}

	if err := await(harness.Patience, func() error {
		for i, n := range q.c.nodes {
			got, err := n.askOK(http.MethodGet, usagePath, "")
			if err != nil {
				return err
			}

			var usage struct{ Data []struct{ Used int } }
			if json.Unmarshal(got.body, &usage) != nil || len(usage.Data) != 1 {
				return fmt.Errorf("%s reports %s", n.name, got)
			}
			used := usage.Data[0].Used
			if i == 0 {
				q.agreed = used
			}
			if used != q.agreed || used < least || used > most {
				return fmt.Errorf(
					"%s counts %d and the first node %d, want %d to %d", n.name, used, q.agreed, least, most,
				)
			}
		}

		return nil
	}); err != nil {
		q.c.t.Errorf("quota: %v", err)
	}

	clear(q.since)
	clear(q.forgiven)
}

func (q *quotaClient) String() string {
	return fmt.Sprintf(
		"%d requests admitted, %d without a response; all nodes count %d", q.admitted, q.unknown, q.agreed,
	)
}
