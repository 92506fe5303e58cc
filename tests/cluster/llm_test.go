//go:build cluster

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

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
			_, err := c.nodes[0].askOK(http.MethodPut, "/api/v1/"+put[0], put[1])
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
		_, err := c.nodes[0].askOK(http.MethodPut, "/api/v1/route/default/llm", route(total))
		return err
	}))

	want = []string{fmt.Sprintf(`"limit":%d,"used":%[1]d,"remaining":0`, total)}
	agree()
	c.must(each(c.nodes, func(n *node) error { return send(n, 0, http.StatusTooManyRequests) }))
}

// TestCostBudget: on three nodes, the reported cost is the sum of each response's tokens times the price at that time,
// rounded up once on each node. It survives a restart, and a spent budget is spent everywhere.
func TestCostBudget(t *testing.T) {
	const key = "key-of-ada-for-this-test"
	c, provider := startCluster(t, 3), llmtest.New(t, "mock")
	put := func(path, format string, args ...any) {
		c.put(path, json.RawMessage(fmt.Sprintf(format, args...)))
	}

	put("secret/default/mock", `{"data": "mock-key"}`)
	put("service/default/mock", `{"urls": [%q], "credential": {"secret": "mock"}}`, provider.URL)
	put("consumer/default/ada", `{}`)
	put("key/default/ada", `{"consumer": "ada", "value": %q}`, key)
	route := func(limit int, cents llmtest.Tokens) {
		put("route/default/llm", `{"paths": ["/v1/*"], "service": "mock", "use": [{"key-auth": {}},
			{"rate-limit": {"limit": %d, "window": "month", "count": "cost"}}, {"llm": {"models": {"m": [
			{"model": "at%d", "price": {"input": %[2]de-2, "cached": %de-2, "output": %de-2}}]}}}]}`,
			limit, cents.Input, cents.Cached, cents.Output)
	}

	send := func(n *node, i, status int) error {
		path := []string{"chat/completions", "responses", "messages", "embeddings"}[i%4]
		got, err := harness.Do(t.Context(), harness.Request{
			Method: http.MethodPost, URL: n.Site + "/v1/" + path, Header: http.Header{"X-Api-Key": {key}},
			Body: strings.NewReader(fmt.Sprintf(`{"model": "m", "stream": %t}`, i < 3)),
		})
		if err == nil && got.Status != status {
			err = fmt.Errorf("%s: %s", n.name, got)
		}
		return err
	}

	prices := []llmtest.Tokens{{Input: 25, Cached: 3, Output: 201}, {Input: 9001, Cached: 907, Output: 60013}}
	for _, cents := range prices {
		route(50, cents)
		for i := range 7 {
			c.must(each(c.nodes, func(n *node) error { return send(n, i, http.StatusOK) }))
		}
	}

	reports := func(n *node) error {
		exact := 0 // in hundredths of a millionth
		for _, cents := range prices {
			u := provider.Reported(fmt.Sprint("at", cents.Input))
			exact += (u.Input-u.Cached)*cents.Input + u.Cached*cents.Cached + u.Output*cents.Output
		}

		for _, path := range []string{"consumer/default/ada/usage", "usage?namespace=default"} {
			got, err := harness.Get(n.Admin + "/dgate/api/v1/" + path)
			if err != nil {
				return err
			}
			if over := int(gjson.Get(got.Body, "data.0.used").Int())*100 - exact; over < 0 || over >= 100*len(c.nodes) {
				return fmt.Errorf("%s: want %de-2 millionths in %s", n.name, exact, got)
			}
		}

		return nil
	}

	c.must(await(harness.Patience, func() error { return each(c.nodes, reports) }))
	route(1, prices[0])
	c.must(each(c.nodes, func(n *node) error { return send(n, 0, http.StatusTooManyRequests) }))
	c.must(each(c.nodes, func(n *node) error { return n.Stop() }))
	c.start()
	c.must(await(harness.Patience, func() error { return each(c.nodes, reports) }))
}
