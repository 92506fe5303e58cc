package traffic

import (
	"context"
	"sync"
	"time"
)

const (
	// askTimeout is how long another node may take to respond.
	askTimeout = 3 * time.Second
	// A node that has exceeded askTimeout gets only hungTimeout, until it responds or hungPeriod is over. A page of the
	// console sends several queries in a row, and each would wait for that node again.
	hungTimeout = 250 * time.Millisecond
	hungPeriod  = 30 * time.Second
)

// ask sends a request to another node, and limits the wait for its response.
func (r *Reporter) ask(ctx context.Context, id string, request []byte) ([]byte, error) {
	timeout := askTimeout
	if r.hung.has(id) {
		timeout = hungTimeout
	}

	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	response, err := r.Cluster.Ask(ctx, id, request)
	if err == nil {
		r.hung.remove(id)
	} else if time.Since(began) >= askTimeout {
		r.hung.add(id)
	}
	return response, err
}

// hungNodes is the set of nodes that have exceeded askTimeout within the last hungPeriod.
type hungNodes struct {
	timedOut sync.Map // a time.Time for each node ID
}

func (h *hungNodes) add(id string)    { h.timedOut.Store(id, time.Now()) }
func (h *hungNodes) remove(id string) { h.timedOut.Delete(id) }

func (h *hungNodes) has(id string) bool {
	value, _ := h.timedOut.Load(id)
	at, ok := value.(time.Time)
	return ok && time.Since(at) < hungPeriod
}
