package raftstorage

import (
	"os"
	"testing"
)

// A node that was stopped before it had caught up for the first time has only a part of the log. It remembers that.
func TestCaughtUpSurvivesRestart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	caughtUp := func() bool {
		_, err := c.nodes[1].CaughtUp(t.Context())
		return err == nil
	}

	c.eventually("the node has caught up", caughtUp)
	stop(t, c.nodes[1])
	c.isolate(1, true)
	c.open(1)
	if !caughtUp() {
		t.Error("after a restart without a leader, the node has forgotten that it had caught up")
	}

	if err := c.nodes[1].store.markStateIncomplete(); err != nil {
		t.Fatal(err)
	}
	stop(t, c.nodes[1])
	c.open(1)
	if caughtUp() {
		t.Error("a restart has completed a partial state")
	}

	c.isolate(1, false)
	c.eventually("the mark is removed without anyone asking", func() bool {
		_, err := os.Stat(c.cfgs[1].path(catchingUpFile))
		return os.IsNotExist(err)
	})

	c.eventually("the node has caught up again", caughtUp)
}
