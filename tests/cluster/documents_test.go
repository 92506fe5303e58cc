//go:build cluster

package cluster

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// documentsModule responds with the result of the action in the path, or with the code of its error.
const documentsModule = `import { addDocument, getDocument, getLatestDocument } from "dgate/state";
const collection = "typed";
const actions = {
	count: async (id) => {
		await addDocument({ collection, id, increment: { n: 1 } });
		return "counted";
	},
	claim: async (id) => {
		try {
			await addDocument({ collection, id, data: {} }, { ifVersion: 0 });
		} catch (error) {
			if (error.code !== "precondition_failed") throw error;
		}
		return (await getDocument(id, collection)) ? "found" : "missing";
	},
	latest: async (id) => JSON.stringify((await getLatestDocument(id, collection))?.data ?? null),
};
export const requestHandler = async (ctx) =>
	new Response(await actions[ctx.pathParam("action")](ctx.pathParam("id")).catch((error) => error.code));`

// serveDocumentsModule stores documentsModule, with a route and a collection that has a schema.
func (c *cluster) serveDocumentsModule() {
	c.put("module/default/documents", map[string]any{"payload": []byte(documentsModule)})
	c.put("route/default/documents", map[string]any{
		"paths": []string{"/{action}/{id}"}, "methods": []string{"*"}, "modules": []string{"documents"},
	})
	c.put("collection/default/typed", map[string]any{"schema": map[string]any{"type": "object"}})
	c.awaitSameState()
}

// act runs an action of documentsModule, and returns its result or the text of an error.
func (n *node) act(action, id string) string {
	ctx, cancel := context.WithTimeout(context.Background(), harness.Patience)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, n.Site+"/"+action+"/"+id, http.NoBody)
	if err != nil {
		return err.Error()
	}
	resp, err := client.Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err.Error()
	}
	return string(body)
}

// countAtOnce divides increments of one document among 64 clients on all nodes, and counts their results.
func (c *cluster) countAtOnce(id string, increments int64) map[string]int {
	var (
		clients sync.WaitGroup
		begun   atomic.Int64
		mu      sync.Mutex
	)

	results := map[string]int{}
	for i := range 64 {
		clients.Go(func() {
			for begun.Add(1) <= increments {
				result := c.nodes[i%len(c.nodes)].act("count", id)
				mu.Lock()
				results[result]++
				mu.Unlock()
			}
		})
	}

	clients.Wait()
	return results
}

// hasChangedNothing reports whether a result is one that an overloaded machine can cause, and that allows a retry.
func hasChangedNothing(result string) bool { return result == "no_leader" || result == "overloaded" }

func TestIncrementsOnAllNodes(t *testing.T) {
	count := rounds(t, 300, 3000)
	c := startCluster(t, 3)
	c.serveDocumentsModule()

	results := c.countAtOnce("total", int64(count))
	if results["precondition_failed"] > 0 || results["counted"] == 0 {
		t.Errorf("the increments got %v, want successes, and no failed precondition", results)
	}

	for result := range results {
		if result != "counted" && !hasChangedNothing(result) {
			t.Logf("the total is unknown after %v", results)
			return
		}
	}
	c.must(await(harness.Patience, func() error {
		got, want := c.nodes[0].act("latest", "total"), fmt.Sprintf(`{"n":%d}`, results["counted"])
		if got != want {
			return fmt.Errorf("the counter is %s, want %s", got, want)
		}
		return nil
	}))
}

func TestReadsAfterWritesOfOtherNodes(t *testing.T) {
	count := rounds(t, 30, 300)
	c := startCluster(t, 3)
	c.serveDocumentsModule()

	for i := range count {
		writer, reader := c.nodes[i%3], c.nodes[(i+1)%3]
		for action, stale := range map[string]string{"claim": "missing", "latest": "null"} {
			id := fmt.Sprint(action, i)
			c.must(await(harness.Patience, func() error {
				if got := writer.act("claim", id); got != "found" {
					return fmt.Errorf("creating %s on %s: got %s, want found", id, writer.name, got)
				}
				return nil
			}))

			if got := reader.act(action, id); got == stale {
				t.Errorf("%s on %s: got %s, want what %s has stored", action, reader.name, got, writer.name)
			}
		}
	}
}

// BenchmarkIncrements measures 300 increments of one document with a schema, from 64 clients.
func BenchmarkIncrements(b *testing.B) {
	const increments = 300

	for _, size := range []int{1, 3} {
		b.Run(fmt.Sprint("nodes=", size), func(b *testing.B) {
			c := newCluster(b, size)
			if size == 1 {
				c.nodes[0].Secret = ""
			}
			c.start()
			c.serveDocumentsModule()

			lastIndex := func() float64 {
				index, err := strconv.ParseFloat(c.awaitSameState().index, 64)
				c.must(err)
				return index
			}

			before := lastIndex()
			failed := 0
			for b.Loop() {
				failed += increments - c.countAtOnce("total", increments)["counted"]
			}

			b.ReportMetric(float64(b.N*increments)/b.Elapsed().Seconds(), "increments/s")
			b.ReportMetric((lastIndex()-before)/float64(b.N), "entries/op")
			b.ReportMetric(float64(failed)/float64(b.N), "failed/op")
		})
	}
}
