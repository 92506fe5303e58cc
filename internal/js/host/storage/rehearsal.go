package storage

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// store is the interface through which scripts use the cache. [access] implements it for live requests, and [replay]
// implements it for replayed requests.
type store interface {
	// currentKey returns k in the generation that the caller uses now.
	currentKey(k key) key
	// get returns nil for a missing value. The caller must not modify the result.
	get(k key) []byte
	// set takes the zero time for a value that does not expire.
	set(k key, value []byte, expires time.Time)
	remove(k key) bool
	flights() *flights
}

// ReplayView returns a view of c for rehearsals, which replay recorded requests to test a change. A replayed request
// sees the values that the original request saw, and its writes never reach c.
func (c *Cache) ReplayView() *Cache { return &Cache{replayOf: c} }

// storeFor returns the store through which the running call must access k. If the request is being recorded for a
// rehearsal, storeFor also saves the current value of k, so that replays of the request read the same value.
func (a *access) storeFor(vm *js.VM, k key) store {
	if a.replayOf == nil {
		if start, ok := vm.ContextValue(rehearsal.StartKey{}).(*rehearsal.Start); ok {
			start.RecordStorageValue(k, a.peek(k))
		}
		return a
	}

	run := rehearsal.RunOf(vm.Context())
	if run == nil { // top-level module code runs outside any replay
		run = rehearsal.NewRun(nil, new(rehearsal.Start))
	}
	return replay{live: a.replayOf, run: run, written: &rehearsal.Local[replayWrites](run).Map}
}

// replayWrites holds the cache writes of one replayed request. A nil value marks a removed key.
type replayWrites struct{ sync.Map }

// replay is the store for one replayed request. It keeps writes separate from the live cache.
type replay struct {
	live    *Cache
	run     *rehearsal.Run
	written *sync.Map
}

func (r replay) flights() *flights { return rehearsal.Local[flights](r.run) }

func (r replay) currentKey(k key) key { return k }

func (r replay) get(k key) []byte {
	if value, ok := r.written.Load(k); ok {
		return value.([]byte)
	}
	// If no value of k was recorded for this request, record the live value now. RecordStorageValue never overwrites a
	// recorded value, so all replays of the request read the same one.
	r.run.StartState.RecordStorageValue(k, r.live.peek(k))
	return r.run.Cached(k)
}

func (r replay) set(k key, value []byte, expires time.Time) {
	r.written.Store(k, value)

	var reported any = json.RawMessage(value)
	if holdsBytes(value) {
		reported = value
	}
	r.run.RecordEffect(rehearsal.Effect{
		Kind: "dgate/storage writes", Target: k.id, Value: []any{k.id, reported, expires},
	})
}

func (r replay) remove(k key) bool {
	existed := r.get(k) != nil
	r.set(k, nil, time.Time{})
	return existed
}
