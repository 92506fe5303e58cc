package raftstorage

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// authors are those of the history of a node, the newest one first.
func authors(t testing.TB, n *Node) (all []string) {
	t.Helper()
	err := n.DB().View(func(r *state.Reader) error {
		for tx, err := range r.History(0) {
			if err != nil {
				return err
			}
			all = append(all, tx.Author)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	return all
}

// What a follower is asked to change is in the history of all nodes.
func TestHistoryOfCluster(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, joining)
	c.grow(3, 3)
	by := func(i int, author string, ops ...state.Op) {
		t.Helper()
		ctx := state.WithOrigin(t.Context(), state.Origin{Author: author})
		c.eventually("change something", func() bool {
			_, err := c.nodes[i].Propose(ctx, ops...)
			return err == nil
		})
	}

	by(c.follower(), "ada", service("a", "http://2"))
	doc, err := state.Put(
		&resource.Collection{Name: "c", Namespace: "default", Type: resource.TypeDocument, Schema: []byte("{}")},
		state.Condition{},
	)
	if err != nil {
		t.Fatal(err)
	}

	by(c.follower(), "bob", doc)
	c.awaitSameState()
	for _, n := range c.nodes {
		if diff := cmp.Diff([]string{"bob", "ada"}, authors(t, n)); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}
