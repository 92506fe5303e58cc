//go:build cluster

package cluster

import (
	"encoding/json"
	"net/http"
	"strconv"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Once a change of a secret is applied, no node runs a request on a VM that has read the old value. Other VMs stay.
func TestSecretsInModuleVariables(t *testing.T) {
	random := seedtest.Rand(1, 2)
	c := startCluster(t, 3)
	modules := map[string]string{ // each keeps the secret of its name
		"a": `import { getSecret } from "dgate/secret";
			export const requestHandler = () => Response.json(kept ??= { vm, value: getSecret("a") })`,
		"b": `export default { fetch: (request, env) => Response.json(kept ??= { vm, value: env.b }) }`,
	}

	for name, code := range modules {
		c.put("module/default/"+name, map[string]any{"payload": []byte("let kept, vm = crypto.randomUUID();" + code)})
		c.put("route/default/"+name, map[string]any{"paths": []string{"/" + name}, "modules": []string{name}})
	}
	type kept struct{ VM, Value string }
	stored, last := map[string]string{}, map[string]kept{}

	for step := range 20 {
		name := []string{"a", "b", "unread"}[random.IntN(3)]
		method, body := http.MethodDelete, ""
		if stored[name] != "" && random.IntN(3) == 0 {
			delete(stored, name)
		} else {
			stored[name] = strconv.Itoa(random.IntN(3)) // sometimes the same value again
			method, body = http.MethodPut, `{"data": "`+stored[name]+`"}`
		}

		_, err := c.nodes[0].askOK(method, "/api/v1/secret/default/"+name, body)
		c.must(err)
		c.awaitSameState()
		for _, n := range c.nodes {
			for module := range modules {
				url := n.Site + "/" + module
				answer, err := harness.Do(t.Context(), harness.Request{URL: url})
				c.must(err)
				var got kept
				c.must(json.Unmarshal([]byte(answer.Body), &got))
				if got.Value != stored[module] {
					t.Fatalf("step %d: %s uses %q, want %q", step, url, got.Value, stored[module])
				}
				if before, ok := last[url]; ok && before.Value == got.Value {
					if before.VM != got.VM {
						t.Fatalf("step %d: writing secret %s has replaced the VM of %s, want it kept", step, name, url)
					}
				}

				last[url] = got
			}
		}
	}
}
