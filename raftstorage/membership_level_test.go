package raftstorage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

func TestLevelRisesWithTheLastMember(t *testing.T) {
	t.Parallel()
	const next = state.FeatureLevel + 1
	newer := func(i int, cfg *Config) {
		if i > 0 {
			cfg.level = next
		}
	}

	c := newSingleNodeCluster(t)
	c.grow(3, 3, newer)
	s := mustStore(t, c.nodes[1])
	err := s.membership.requireFeatureLevel(next)
	if got := s.membership.usedFeatureLevel(); got != state.FeatureLevel {
		t.Errorf("with an older member the cluster uses level %d, want %d", got, state.FeatureLevel)
	}
	if resource.CodeOf(err) != resource.Conflict {
		t.Fatalf("requireFeatureLevel(%d) with an older member = %v, want Conflict", next, err)
	}
	if want := "yet: upgrade " + c.cfgs[0].Cluster.NodeName + ", which"; !strings.Contains(err.Error(), want) {
		t.Errorf("requireFeatureLevel(%d) with an older member says %q, want %q in it", next, err, want)
	}

	// The last one is upgraded.
	stop(t, c.nodes[0])
	c.eventually("remember what it understands", func() bool {
		return s.membership.queryCommonLevel(t.Context()) == state.FeatureLevel
	})

	c.cfgs[0].level = next
	c.open(0)
	c.eventually("use the next level", func() bool {
		return s.membership.usedFeatureLevel() == next && s.membership.requireFeatureLevel(next) == nil
	})

	write(t, c.nodes[0], service("a", "http://a"))
	// From now on older ones are not let in, and it does not go back.
	i := c.add(joining)
	c.eventually("refuse an older server", func() bool {
		return strings.Contains(
			c.nodes[i].Status().Joining, fmt.Sprintf("supports feature level %d and cluster", state.FeatureLevel),
		) && c.nodes[i].Status().Members == 0
	})
	if s.membership.usedFeatureLevel() != next {
		t.Errorf("level after refusing an older server = %d, want %d", s.membership.usedFeatureLevel(), next)
	}
}

// A node that is being closed asks nobody to upgrade.
func TestLevelOfAClosedNode(t *testing.T) {
	n := start(t, Config{Dir: t.TempDir()})
	s := mustStore(t, n)
	stop(t, n)
	if err := s.membership.requireFeatureLevel(state.FeatureLevel); !errors.Is(err, ErrClosed) {
		t.Errorf("requireFeatureLevel on a closed node = %v, want ErrClosed", err)
	}
}

// A new cluster takes everything from the first change on, and remembers who made it.
func TestLevelOfANewCluster(t *testing.T) {
	t.Parallel()
	c := newUnopenedCluster(t, 3, 3)
	for _, cfg := range c.cfgs {
		cfg.timing.members.queryTimeout = time.Minute // they answer, however busy the machine is
	}

	c.openAll(0)
	for i, n := range c.nodes {
		name := numbered("ada", i)
		op := withNewPolicy(t, name)
		c.eventually("take a change", func() bool {
			_, err := n.Propose(state.WithOrigin(t.Context(), state.Origin{Author: name}), op)
			if resource.CodeOf(err) == resource.Conflict {
				t.Fatalf("Propose on node %d of a new cluster = %v, want no Conflict", i, err)
			}
			return err == nil
		})

		if all := authors(t, n); len(all) == 0 || all[0] != name {
			t.Errorf("the change of %s is not the last one in the history: %q", name, all)
		}
	}
}

// A member may have applied a new level before its leader has.
func TestLevelBehindTheMembers(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	s := mustStore(t, c.nodes[0])
	old, err := featureLevelOp(state.BaseLevel)
	if err != nil {
		t.Fatal(err)
	}

	write(t, c.nodes[0], old)
	cmd := state.Command{
		ID: s.inFlight.nextID(s.session), Time: time.Now(), Proposer: "test", Ops: []state.Op{withNewPolicy(t, "a")},
	}
	data, err := cmd.Encode()
	if err != nil {
		t.Fatal(err)
	}

	wake(s.membership.autopilot.wake)
	if _, err := s.servePropose(
		t.Context(), peer.Identity{ServerID: "test"}, httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(data)),
	); err != nil {
		t.Errorf("a write that needs a level which all members support: got %v, want it to be accepted", err)
	}
}

// A member that is lost for good, with the record of an old release, holds back neither writes nor the base level.
func TestLevelWithALostOutdatedMember(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	lost := c.follower()
	lostID := c.nodes[lost].Status().ID
	stop(t, c.nodes[lost])

	leader := c.nodes[c.leader()]
	ms := mustStore(t, leader).membership
	oldLevel, err := featureLevelOp(7)
	if err != nil {
		t.Fatal(err)
	}
	write(t, leader, oldLevel, state.Op{Key: memberKey(lostID), Data: []byte(`{"name": "lost", "level": 7}`)})
	write(t, leader, service("a", "http://a"))

	wake(ms.autopilot.wake)
	c.eventually("store the base level", func() bool {
		stored, _ := ms.db.ClusterLevel()
		return stored == state.BaseLevel
	})
	if err := ms.requireFeatureLevel(state.FeatureLevel); !strings.Contains(fmt.Sprint(err), "upgrade lost") {
		t.Errorf("requireFeatureLevel of the open level = %v, want an error that names the lost member", err)
	}
}

func init() {
	policyinfo.Register(policyinfo.Entry{
		Name:   "new",
		Traits: func(json.RawMessage) policyinfo.Traits { return policyinfo.Traits{Level: state.FeatureLevel} },
	})
}

// withNewPolicy stores a namespace that needs [state.FeatureLevel].
func withNewPolicy(t *testing.T, name string) state.Op {
	t.Helper()
	op, err := state.Put(&resource.Namespace{Name: name, Use: []byte(`[{"new":{}}]`)}, state.Condition{})
	if err != nil {
		t.Fatal(err)
	}
	return op
}
