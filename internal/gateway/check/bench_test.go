package check

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// BenchmarkGuardedChange changes one route beside 10,000 guarded ones and a public catch-all, until it is live.
func BenchmarkGuardedChange(b *testing.B) {
	route := func(name, path string, guarded bool, tags ...string) change.Change {
		r := &resource.Route{
			Name:      name,
			Namespace: "default",
			Service:   "s",
			Paths:     []string{path},
			Methods:   []string{"GET", "POST"},
			Tags:      tags,
		}
		if guarded {
			r.Use = []byte(`[{"login":{}}]`)
		}

		return change.Change{Object: r}
	}

	_, w := newFollowingGateway(b, 0)
	all := []change.Change{route("all", "/*", false)}
	for i := range 10_000 {
		all = append(all, route(fmt.Sprint("r", i), fmt.Sprintf("/v1/r%d/*", i), true))
	}

	for batch := range slices.Chunk(all, 1000) {
		gatewaytest.Apply(b, w, batch...)
	}
	for _, bb := range []struct {
		name   string
		change func(i int) change.Change
	}{
		{"tag", func(i int) change.Change { return route("r0", "/v1/r0/*", true, fmt.Sprint(i)) }},
		{"guard", func(i int) change.Change { return route("r1", "/v1/r1/*", i%2 == 1) }},
		{"path", func(i int) change.Change { return route("r2", fmt.Sprintf("/v1/r2/%d/*", i), true) }},
		{"catch-all", func(i int) change.Change { return route("all", []string{"/v1/*", "/*"}[i%2], false) }},
	} {
		b.Run(bb.name, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				gatewaytest.Apply(b, w, bb.change(i))
			}
		})
	}
}

// BenchmarkApplyHosts checks, stores and compiles routes with distinct hosts in one change.
func BenchmarkApplyHosts(b *testing.B) {
	for _, count := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			for b.Loop() {
				g, w := newFollowingGateway(b, 0)
				changes := make([]change.Change, count)
				for i := range changes {
					changes[i].Object = &resource.Route{
						Name: fmt.Sprint("r", i), Namespace: "default", Service: "s", Methods: []string{"*"},
						StripPath: true,
						Hosts:     []string{fmt.Sprintf("d%d.example.com", i)}, Paths: []string{"/v1/*"},
					}
				}

				if _, err := w.Apply(b.Context(), changes...); err != nil {
					b.Fatalf("applying %d routes: %v", count, err)
				}
				if got := len(g.Table().Namespaces["default"].Routes); got != count {
					b.Fatalf("the table has %d routes after Apply, want %d", got, count)
				}
			}

			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*count), "µs/route")
		})
	}
}
