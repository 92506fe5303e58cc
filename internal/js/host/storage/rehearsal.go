package storage

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// store is the cache as a script sees it.
type store interface {
	get(k key) []byte
	set(k key, value []byte, expires time.Time)
	remove(k key) bool
}

// Replayed returns the cache for the replays of a rehearsal. They read c as their live request found it, and change
// nothing.
func (c *Cache) Replayed() *Cache { return &Cache{live: c} }

// storeFor returns the store of the running call, which is about to use k.
func (c *Cache) storeFor(vm *js.VM, k key) store {
	if c.live == nil {
		if start, ok := vm.ContextValue(rehearsal.StartKey{}).(*rehearsal.Start); ok {
			start.Saw(k, c.peek(k))
		}
		return c
	}
	run := rehearsal.Of(vm.Context())
	if run == nil { // the top level of a module
		run = rehearsal.NewRun(nil, new(rehearsal.Start))
	}
	return replay{c.live, run, &rehearsal.Local[replayWrites](run).Map}
}

// replayWrites are the values that a replay has set, with nil for those that it has removed.
type replayWrites struct{ sync.Map }

// replay is the store of one replay.
type replay struct {
	live    *Cache
	run     *rehearsal.Run
	written *sync.Map
}

func (r replay) get(k key) []byte {
	if value, ok := r.written.Load(k); ok {
		return value.([]byte)
	}
	r.run.Start.Saw(k, r.live.peek(k)) // so that all replays of the request agree
	value, _ := r.run.Start.Seen(k)
	return value
}

func (r replay) set(k key, value []byte, expires time.Time) {
	r.written.Store(k, value)
	r.run.Did(rehearsal.Effect{Kind: "dgate/storage writes", Target: k.id, Value: []any{k.id, json.RawMessage(value), expires}})
}

func (r replay) remove(k key) bool {
	existed := r.get(k) != nil
	r.set(k, nil, time.Time{})
	return existed
}
