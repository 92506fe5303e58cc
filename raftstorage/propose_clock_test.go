package raftstorage

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

func putOp(t testing.TB, obj resource.Object) state.Op {
	t.Helper()
	op, err := state.Put(obj, state.Condition{})
	if err != nil {
		t.Fatal(err)
	}
	return op
}

// One wrong clock deletes nothing, whether its node follows or leads.
func TestWrongClock(t *testing.T) {
	t.Parallel()
	for _, size := range []int{2, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			t.Parallel()
			c := newSingleNodeCluster(t)
			c.grow(2, 2, func(_ int, cfg *Config) { cfg.skew = 17 * time.Hour })
			c.grow(size, size)
			wrong := c.nodes[1]
			write(t, c.nodes[0], putOp(t, &resource.Collection{Name: "c", Namespace: "default"}))
			write(t, c.nodes[0], putOp(t, &resource.Document{
				ID: "session", Collection: "c", Namespace: "default", Data: []byte(`1`),
				ExpiresAt: resource.Time{Time: time.Now().Add(time.Hour)},
			}))

			for i, leader := range c.nodes[:2] {
				c.eventually("lead", func() bool { return leader.Transfer(t.Context(), leader.ID()) == nil })
				write(t, wrong, service(numbered("s", i), "http://a"))
				must(t, leader.store.removeExpired(t.Context()))
				if resourceNames(t, wrong, "document") == nil {
					t.Fatalf("the document is gone while node %d leads", i)
				}

				c.eventually("report only the wrong clock", func() bool {
					all, err := leader.Members(t.Context())
					return err == nil && !slices.ContainsFunc(all, func(m Member) bool {
						return strings.Contains(m.Problem, "its clock is") != (m.ID == wrong.ID())
					})
				})
			}
		})
	}
}

// All nodes know the right time for jobs, whether one clock is ahead or behind.
func TestJobTimeIsRightDespiteOneWrongClock(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		size       int
		skew       time.Duration
		wrongLeads bool
	}{
		"ahead, of two":    {size: 2, skew: 9 * time.Hour},
		"behind, of two":   {size: 2, skew: -9 * time.Hour},
		"leader is ahead":  {size: 3, skew: 9 * time.Hour, wrongLeads: true},
		"leader is behind": {size: 3, skew: -9 * time.Hour, wrongLeads: true},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newSingleNodeCluster(t)
			c.grow(2, 2, func(_ int, cfg *Config) { cfg.skew = tt.skew })
			c.grow(tt.size, tt.size)
			leader := c.nodes[0]
			if tt.wrongLeads {
				leader = c.nodes[1]
			}

			c.eventually("agree on the right time", func() bool {
				isWrong := func(n *Node) bool { return time.Since(n.JobTime()).Abs() > time.Minute }
				return leader.Transfer(t.Context(), leader.ID()) == nil && !slices.ContainsFunc(c.nodes, isWrong)
			})
		})
	}
}
