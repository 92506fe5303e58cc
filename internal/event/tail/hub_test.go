package tail

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// nodes are hubs that reach each other, by their ids.
type nodes map[string]*Hub

// node is the cluster as one of them sees it.
type node struct {
	all nodes
	id  string
}

func (n node) Self() string { return n.id }

func (n node) Others() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(n.all)), func(id string) bool { return id == n.id })
}

func (n node) Tell(_ context.Context, to string, message []byte) error {
	if n.all[to] == nil {
		return errors.New("it is not there")
	}
	return n.all[to].Hear(n.id, message)
}

func newNodes(ids ...string) nodes {
	all := nodes{}
	for _, id := range ids {
		all[id] = New(node{all, id})
	}
	return all
}

func TestAllNodesAreWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newNodes("a", "b", "c")
		for id, hub := range all {
			if hub.Watched() {
				t.Errorf("%s is watched by nobody", id)
			}
		}

		ctx, cancel := context.WithCancel(t.Context())
		seen := map[string]int{}
		ended := make(chan error)
		go func() {
			ended <- all["a"].Watch(ctx, Filter{Route: "r"}, func(b Batch) error {
				for _, e := range b.Events {
					seen[e.Node+e.Path]++
				}
				seen["missed"] += int(b.Missed)
				return nil
			})
		}()

		synctest.Wait()
		for range 20 { // longer than a lease
			for _, hub := range all {
				hub.Add(Event{Route: "r", Path: "/"})
				hub.Add(Event{Route: "other", Path: "/"})
			}
			time.Sleep(time.Second)
		}

		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		if want := map[string]int{"a/": 20, "b/": 20, "c/": 20, "missed": 0}; !maps.Equal(seen, want) {
			t.Errorf("seen: %v, want %v", seen, want)
		}

		time.Sleep(leaseDuration)
		synctest.Wait()
		for id, hub := range all {
			if hub.Watched() || len(hub.leases)+len(hub.localWatches) > 0 {
				t.Errorf("%s is watched after the end", id)
			}
		}
	})
}

// A reader that is slow misses events, and is told how many. Nobody waits for it.
func TestSlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newNodes("a", "b")
		ctx, cancel := context.WithCancel(t.Context())
		var events, missed uint64
		ended := make(chan error)

		go func() {
			ended <- all["a"].Watch(ctx, Filter{}, func(b Batch) error {
				events, missed = events+uint64(len(b.Events)), missed+b.Missed
				if len(b.Events) > 0 {
					time.Sleep(time.Minute)
				}
				return nil
			})
		}()

		synctest.Wait()
		const each = 5000
		for range each {
			for _, hub := range all {
				hub.Add(Event{Path: "/"})
			}
		}

		time.Sleep(10 * time.Minute)
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		if events+missed != 2*each {
			t.Errorf("the slow reader got %d events and missed %d, want %d in all", events, missed, 2*each)
		}
		if events > 4*maxQueued || events < maxQueued {
			t.Errorf("the slow reader got %d events, want %d to %d", events, maxQueued, 4*maxQueued)
		}

		time.Sleep(leaseDuration)
	})
}

// A node that ends tells others nothing any more, and refuses those who ask then.
func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newNodes("a", "b")
		ask := []byte(`{"watch":"w","filter":{}}`)
		if err := all["b"].Hear("a", ask); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()

		all["b"].Close()
		if all["b"].Watched() {
			t.Error("Watched after Close = true, want false")
		}
		if n := len(all["b"].leases); n > 0 {
			t.Errorf("the hub has %d leases after Close, want none", n)
		}
		if err := all["b"].Hear("a", ask); err == nil {
			t.Error("the hub accepted a request to watch after Close, want an error")
		}
	})
}

func TestFilter(t *testing.T) {
	for _, tt := range []struct {
		filter Filter
		event  Event
		want   bool
	}{
		{Filter{}, Event{}, true},
		{Filter{Namespace: "a", Route: "r"}, Event{Namespace: "a", Route: "r"}, true},
		{Filter{Namespace: "a", Route: "r"}, Event{Namespace: "b", Route: "r"}, false},
		{Filter{Errors: true}, Event{Status: 404}, false},
		{Filter{Errors: true}, Event{Status: 502}, true},
		{Filter{Errors: true}, Event{Level: "error"}, true},
		{Filter{Errors: true}, Event{Level: "info"}, false},
	} {
		if got := tt.filter.matches(&tt.event); got != tt.want {
			t.Errorf("%+v takes %+v: %t", tt.filter, tt.event, got)
		}
	}
}

// Of the events around the reading of earlier ones, none is lost and none is shown twice.
func TestWatchAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newNodes("a", "b")
		all["down"] = nil
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var seen []string

		err := all["a"].WatchWithFirstBatch(ctx, Filter{}, func(unreached []string) Batch {
			both := Event{Node: "b", Time: time.Now(), Took: 1, Path: "both"}
			all["b"].Add(both)
			all["b"].Add(Event{Time: time.Now(), Took: 2, Path: "live"})
			return Batch{Events: []Event{both}, Missing: unreached}
		}, func(b Batch) error {
			seen = append(seen, b.Missing...)
			for _, e := range b.Events {
				seen = append(seen, e.Path)
			}
			return nil
		})

		if want := []string{"down", "both", "live"}; err != nil || !slices.Equal(seen, want) {
			t.Errorf("seen %v, want %v: %v", seen, want, err)
		}
		all["b"].Close()
	})
}
