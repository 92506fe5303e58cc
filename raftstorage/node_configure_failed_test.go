package raftstorage

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// After a configuration that cannot be, the secret of before counts, and not the one of that.
func TestFailedConfigureKeepsSecret(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	n := c.nodes[1]
	wrong := *n.store.cluster.Load()
	wrong.Secret, wrong.Advertise = peer.NewSecret(), "0.0.0.0:1"
	if err := n.Configure(&wrong); err == nil {
		t.Fatal("it was accepted")
	}

	fresh := c.add() // with new connections
	if _, err := n.store.membership.queryServer(t.Context(), c.address(fresh)); err != nil {
		t.Errorf("it calls with another secret: %v", err)
	}
	if _, err := c.nodes[fresh].store.membership.queryServer(t.Context(), c.address(1)); err != nil {
		t.Errorf("it is called with another secret: %v", err)
	}

	wrong.Advertise = ""
	wrong.Secret = peer.NewSecret()
	if err := n.Configure(&wrong); err != nil {
		t.Errorf("the same without the mistake: %v", err)
	}
}
