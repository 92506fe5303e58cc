// Package lease lets the nodes of a cluster take turns at renewing a login session, whose refresh token may work only
// once. The leader grants one lease at a time for each key, and passes on the value that the last holder has left.
//
// Leases and values are only in the leader's memory, so a new leader begins without them. Callers encrypt their values.
package lease

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

const (
	// lifetime ends the lease of a node that has failed. It covers the timeouts of all calls of one renewal.
	lifetime = 30 * time.Second

	// Beyond maxEntries keys or maxBytes of values, the least recently used are dropped.
	maxEntries = 20_000
	maxBytes   = 32 << 20
)

// Value is what the holder of a lease leaves for the next. It replaces only a value with a lower version.
type Value struct {
	Version int    `json:"version,omitempty"`
	Data    string `json:"data,omitempty"`
}

// request asks the leader for a lease, or gives one back.
type request struct {
	Key     string `json:"key"`
	Holder  string `json:"holder"`
	Release bool   `json:"release,omitempty"`
	Value   Value  `json:"value,omitzero"`
}

type response struct {
	Busy  bool  `json:"busy,omitempty"`
	Value Value `json:"value,omitzero"`
}

type entry struct {
	holder    string
	heldUntil time.Time
	value     Value
}

// Table holds the leases that a leader has granted.
type Table struct {
	mu      sync.Mutex
	entries *simplelru.LRU[string, *entry]
	bytes   int // of all values
}

// NewTable returns an empty table.
func NewTable() *Table {
	t := new(Table)
	onEvict := func(_ string, e *entry) { t.bytes -= len(e.value.Data) }
	t.entries, _ = simplelru.NewLRU(maxEntries, onEvict) // fails only if the size is not positive
	return t
}

// Serve responds to a message of a [Client].
func (t *Table) Serve(_ context.Context, message []byte) (any, error) {
	var req request
	if err := json.Unmarshal(message, &req); err != nil {
		return nil, fmt.Errorf("decode the request for a lease: %w", err)
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	e, ok := t.entries.Get(req.Key)
	if !ok {
		e = new(entry)
		t.entries.Add(req.Key, e)
	}

	if req.Release {
		t.release(e, req)
		return response{}, nil
	}
	if time.Now().Before(e.heldUntil) {
		return response{Busy: true}, nil
	}

	// A holder that is known already has given up waiting, and its release has overtaken this request.
	if e.holder != req.Holder {
		e.holder = req.Holder
		e.heldUntil = time.Now().Add(lifetime)
	}
	return response{Value: e.value}, nil
}

// release ends a lease, unless another holder has it. It also accepts the value of a node that has worked without one.
func (t *Table) release(e *entry, req request) {
	if e.holder == req.Holder || time.Now().After(e.heldUntil) {
		e.holder = req.Holder
		e.heldUntil = time.Time{}
	}

	if req.Value.Version > e.value.Version {
		t.bytes += len(req.Value.Data) - len(e.value.Data)
		e.value = req.Value
	}
	for t.bytes > maxBytes {
		t.entries.RemoveOldest()
	}
}
