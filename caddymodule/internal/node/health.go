package node

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// healthQueryTimeout is how long another node may take to report its health checks.
const healthQueryTimeout = 2 * time.Second

type healthQuery struct{ Namespace, Service string }

// serveHealth responds to another node's healthQuery.
func (n *Node) serveHealth(ctx context.Context, message []byte) (any, error) {
	var q healthQuery
	if err := json.Unmarshal(message, &q); err != nil {
		return nil, fmt.Errorf("health query: %w", err)
	}
	return n.Gateway.Health(ctx, q.Namespace, q.Service)
}

// ServiceHealth describes the health of a service's upstreams, as seen by one node.
type ServiceHealth struct {
	// Node is the name of the reporting node.
	Node string
	// Health is valid if Err is nil.
	Health upstream.Health
	Err    error
}

// Health asks all nodes for the health of a service. This node's result comes first.
func (n *Node) Health(ctx context.Context, namespace, service string) []ServiceHealth {
	ctx, cancel := context.WithTimeout(ctx, healthQueryTimeout)
	defer cancel()

	ids := append([]string{n.Store.ID()}, n.Store.Others()...)
	reports := make([]ServiceHealth, len(ids))

	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() {
			report := &reports[i]
			report.Node = n.Store.NameOf(id)
			if i == 0 { // this node
				report.Health, report.Err = n.Gateway.Health(ctx, namespace, service)
			} else {
				report.Err = n.Store.Ask(ctx, id, healthSubject, healthQuery{namespace, service}, &report.Health)
			}
		})
	}
	wg.Wait()
	return reports
}
