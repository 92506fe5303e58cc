package gateway

import (
	"fmt"
	"testing"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// BenchmarkUpdateInstances replaces one instance among 5,000 routes, each with its own service, and waits until the
// gateway uses it. The store has no Raft log.
func BenchmarkUpdateInstances(b *testing.B) {
	g, w := newFollowingGateway(b, 0)
	g.Configure(Options{Logger: zap.NewNop(), DiscoverUpstreams: true})
	var changes []change.Change
	for i := range 5000 {
		pair := gatewaytest.ParseChanges(fmt.Sprintf("service s%d; route r%[1]d GET /r%[1]d >s%[1]d", i))
		pair[0].Object.(*resource.Service).Instances = fmt.Sprint("list", i)
		changes = append(changes, pair...)
	}

	gatewaytest.Apply(b, w, changes...)
	address := func(i int) []string { return []string{fmt.Sprintf("127.0.0.1:%d", 1+i%60_000)} }
	for _, size := range []int{10, 100, 1000} {
		b.Run(fmt.Sprintf("%d instances", size), func(b *testing.B) {
			update := func(u change.InstanceUpdate) {
				u.Key = resource.Key{Kind: state.Instances, Namespace: "default", Name: "list0"}
				if _, err := w.UpdateInstances(b.Context(), u); err != nil {
					b.Fatal(err)
				}
			}

			var all []string
			for i := range size {
				all = append(all, address(i)...)
			}
			update(change.InstanceUpdate{Addresses: all})
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				update(change.InstanceUpdate{Remove: address(i), Add: address(i + size)})
			}

			if h, err := g.Health(b.Context(), "default", "s0"); err != nil || len(h.Upstreams) != size {
				b.Fatalf("Health after the updates = %d upstreams, %v; want %d", len(h.Upstreams), err, size)
			}
		})
	}
}
