package raftstorage

import (
	"testing"
	"time"
)

// A server that was away while there were changes gets them when it is back.
func TestReturnedServerCatchesUp(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	leader, away := c.awaitLeaderAmong(), c.follower()
	c.isolate(away, true)
	began := time.Now()

	for i := 0; time.Since(began) < 3*time.Second; i++ { // long enough for raft's pauses to have grown
		write(t, c.nodes[leader], service(numbered("s", i), "http://a"))
		select {
		case <-time.After(50 * time.Millisecond):
		case <-t.Context().Done():
		}
	}

	c.isolate(away, false)
	want := c.nodes[leader].DB().AppliedIndex()
	if err := c.nodes[away].DB().Wait(t.Context(), want); err != nil {
		t.Fatal(err)
	}

	c.awaitSameState()
}
