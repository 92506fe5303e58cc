//go:build cluster

package cluster

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// TestSchemaChangesWhileAllNodesWrite changes a schema through each node in turn. No write that matches both schemas
// fails, and of a change and a write that exclude each other, exactly one succeeds.
func TestSchemaChangesWhileAllNodesWrite(t *testing.T) {
	const (
		path      = "/api/v1/collection/default/typed"
		documents = "/api/v1/document/default/typed/"
		narrow    = `{"schema": {"properties": {"n": {"type": "integer"}}}}`
	)

	count := rounds(t, 9, 90)
	c := startCluster(t, 3)
	c.putCollection("typed")
	c.awaitSameState()
	var (
		writers sync.WaitGroup
		stop    atomic.Bool
	)

	// An election can fail any request on an overloaded machine, so only the errors about the request count.
	send := func(n *node, path, body string) (got *answer) {
		if err := await(harness.Patience, func() (err error) {
			if got, err = n.ask(t.Context(), http.MethodPut, path, body); err == nil && got.status >= 500 {
				err = fmt.Errorf("%s: %s", n.name, got)
			}
			return err
		}); err != nil {
			t.Error(err)
			return &answer{}
		}
		return got
	}

	succeed := func(n *node, path, body string) {
		if got := send(n, path, body); got.status/100 != 2 {
			t.Errorf("PUT %s %s on %s: %s", path, body, n.name, got)
		}
	}
	defer writers.Wait()
	defer stop.Store(true)

	for _, n := range c.nodes {
		writers.Go(func() {
			for i := 0; !stop.Load() && !t.Failed(); i++ {
				succeed(n, fmt.Sprint(documents, n.name, i%20), fmt.Sprintf(`{"n": %d}`, i))
			}
		})
	}

	for i := range count {
		changer, writer := c.nodes[i%3], c.nodes[i/3%3]
		succeed(changer, documents+"odd", `{}`)
		succeed(changer, path, narrow)
		succeed(changer, path, `{"schema": {}}`)

		var changed, written *answer
		var both sync.WaitGroup
		both.Go(func() { changed = send(changer, path, narrow) })
		both.Go(func() { written = send(writer, documents+"odd", `{"n": "one"}`) })
		both.Wait()

		changeWon := changed.status/100 == 2 && written.code() == "validation_failed"
		writeWon := written.status/100 == 2 && changed.code() == "in_use" && strings.Contains(changed.String(), "odd")
		if !changeWon && !writeWon {
			t.Fatalf("the change got %s, and the write %s", changed, written)
		}

		succeed(changer, path, `{"schema": {}}`)
	}

	stop.Store(true)
	writers.Wait()
	c.awaitSameState()
}
