package raftstorage

import (
	"bytes"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// An edge follows a cluster that has restored its backup only if its join list names that cluster.
func TestEdgesFollowRestore(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, joining, fixedPort(t))
	c.grow(3, 1, fixedPort(t), func(_ int, cfg *Config) { cfg.Cluster.Edge = true })
	write(t, c.nodes[0], service("before", "http://a"))
	c.awaitSameState()
	c.reopen(func(_ int, cl *Cluster) { cl.Join = []string{ports.Free(t)} }, 2)

	saved, id, old := backup(t, c.nodes[0]), c.nodes[1].ID(), c.nodes[0].Status().ClusterID
	c.restoreDisks(t.TempDir())
	c.open(0)
	must(t, c.nodes[0].Restore(t.Context(), bytes.NewReader(saved)))
	c.awaitRepaired(1, id)
	write(t, c.nodes[1], service("after", "http://a"))

	c.nodes[2].store.membership.sendPulseTo(t.Context(), []string{c.address(0)})
	if st := c.nodes[2].Status(); st.Diverged != "" || st.ClusterID != old {
		t.Errorf("a drill has attracted an edge: %+v", st)
	}
}

func TestOnlyOldCertificatesTouchAStore(t *testing.T) {
	t.Parallel()
	n, began := start(t, Config{Dir: t.TempDir()}), time.Now().Add(-time.Minute)
	write(t, n, state.Op{Key: resource.Key{Kind: state.File, Name: "a.crt"}, Data: []byte("{}")})
	if recent, old := n.Untouched(began), n.Untouched(began.Add(time.Hour)); !recent || old {
		t.Errorf("untouched with a recent certificate: %t, with an old one: %t", recent, old)
	}
}
