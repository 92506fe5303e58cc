package traffic

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestInFlightOfSeveralNodes(t *testing.T) {
	node := func(q Query, routes ...InFlight) *nodeResponse {
		r := Reporter{InFlight: slices.Values(routes)}
		return &nodeResponse{InFlight: r.inFlight(&q)}
	}

	q := Query{Namespaces: []string{"shop"}}

	got := mergeInFlight([]*nodeResponse{
		node(q, InFlight{"shop", "cart", 2}, InFlight{"shop", "idle", 0}, InFlight{"shop", "search", 3}),
		node(q, InFlight{"shop", "cart", 2}, InFlight{"secret", "cart", 9}),
		{}, // a node without requests
	})

	want := []InFlight{{"shop", "cart", 4}, {"shop", "search", 3}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("requests in flight (-want +got):\n%s", diff)
	}
}
