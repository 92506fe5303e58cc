package cluster

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/llmtest"
)

// TestTokenBudget: on three nodes, the tokens charged equal those that the provider has reported, also after a node was
// killed and after all were restarted, and a spent budget is spent everywhere.
func TestTokenBudget(t *testing.T) {
	const key = "key-of-ada-for-this-test"
	count := rounds(t, 10, 200)
	c, provider := startCluster(t, 3), llmtest.New(t, "mock")
	route := func(limit int) string {
		return fmt.Sprintf(`{"paths": ["/v1/*"], "service": "mock", "use": [
			{"key-auth": {}}, {"rate-limit": {"limit": %d, "window": "month", "count": "tokens"}}, {"llm": {}}]}`, limit)
	}
	for _, put := range [][2]string{
		{"secret/default/mock", `{"data": "mock-key"}`},
		{"service/default/mock", fmt.Sprintf(`{"urls": [%q], "credential": {"secret": "mock"}}`, provider.URL)},
		{"consumer/default/ada", `{}`},
		{"key/default/ada", `{"consumer": "ada", "value": "` + key + `"}`},
		{"route/default/llm", route(1e9)},
	} {
		c.must(await(harness.Patience, func() error { // the feature level is raised in the background
			_, err := c.nodes[0].want(http.MethodPut, "/api/v1/"+put[0], put[1])
			return err
		}))
	}
	send := func(n *node, i, status int) error {
		path := []string{"/v1/chat/completions", "/v1/responses", "/v1/messages"}[i%3]
		got, err := harness.Do(t.Context(), harness.Request{
			Method: http.MethodPost, URL: n.Site + path, Header: http.Header{"X-Api-Key": {key}},
			Body: strings.NewReader(fmt.Sprintf(`{"model": %q, "stream": %t}`, n.name, i%2 == 0)),
		})
		if err == nil && got.Status != status {
			err = fmt.Errorf("%s: %s", n.name, got)
		}
		return err
	}
	c.must(each(c.nodes, func(n *node) error {
		err := await(harness.Patience, func() error { return send(n, 0, http.StatusOK) })
		for i := 1; i < count && err == nil; i++ {
			err = send(n, i, http.StatusOK)
		}
		return err
	}))

	var want []string
	total := 0
	for _, n := range c.nodes { // each model was used on only one node
		u := provider.Reported(n.name)
		want = append(want, fmt.Sprintf(
			`"model":%q,"input":%d,"cached":%d,"output":%d,`, n.name, u.Input, u.Cached, u.Output,
		))
		total += u.Input + u.Output
	}
	want = append(want, fmt.Sprintf(`"used":%d,"remaining"`, total))
	agree := func() {
		t.Helper()
		c.must(await(harness.Patience, func() error {
			return each(c.nodes, func(n *node) error {
				got, err := harness.Get(n.Admin + "/dgate/api/v1/consumer/default/ada/usage")
				for _, part := range want {
					if err == nil && !strings.Contains(got.Body, part) {
						err = fmt.Errorf("%s: want %s in %s", n.name, part, got)
					}
				}
				return err
			})
		}))
	}
	agree()
	c.must(c.nodes[0].kill())
	c.start()
	agree()
	c.must(each(c.nodes, func(n *node) error { return n.Stop() }))
	c.start()
	agree()

	c.must(await(harness.Patience, func() error {
		_, err := c.nodes[0].want(http.MethodPut, "/api/v1/route/default/llm", route(total))
		return err
	}))
	want = []string{fmt.Sprintf(`"limit":%d,"used":%[1]d,"remaining":0`, total)}
	agree()
	c.must(each(c.nodes, func(n *node) error { return send(n, 0, http.StatusTooManyRequests) }))
}
