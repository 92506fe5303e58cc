package raftstorage

import (
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// TestCountOnAllNodes: whoever counts learns what he counted, also on nodes that do not lead, and while others
// count.
func TestCountOnAllNodes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, patientCalls)
	collection, err := state.Put(&resource.Collection{Name: "c", Namespace: "default"}, state.Condition{})
	if err != nil {
		t.Fatal(err)
	}

	write(t, c.nodes[c.awaitLeaderAmong()], collection)
	count, err := state.Put(
		&resource.Document{ID: "d", Collection: "c", Namespace: "default", Data: []byte(`{}`)}, state.Condition{},
	)
	if err != nil {
		t.Fatal(err)
	}

	count.Increment = resource.Increment{"n": 1}
	const clients, each = 4, 10
	var mu sync.Mutex
	seen := map[string]bool{}
	var counting sync.WaitGroup

	for _, n := range c.nodes {
		for range clients {
			counting.Go(func() {
				for range each {
					o, err := n.Propose(t.Context(), count)
					if err != nil {
						t.Error(err)
						return
					}
					mu.Lock()
					seen[strings.Clone(string(o.Results[0].Data))] = true
					mu.Unlock()
				}
			})
		}
	}

	counting.Wait()
	if want := clients * each * len(c.nodes); len(seen) != want {
		t.Errorf("%d different counts, want %d", len(seen), want)
	}
}
