package node

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

func TestCanaryIsNotItsOwnBaseline(t *testing.T) {
	group := func(requests, failures, rejected uint64) candidate.Group {
		return candidate.Group{Requests: requests, Failures: failures, Rejected: rejected}
	}
	route := candidate.Route{Namespace: "default", Name: "r"}

	for _, c := range []struct{ queried, canary, want candidate.Group }{
		{group(50, 4, 3), group(0, 0, 0), group(50, 4, 3)},
		{group(50, 4, 3), group(10, 3, 1), group(40, 1, 2)},
		{group(2, 1, 0), group(20, 2, 0), group(0, 0, 0)}, // it has served more since the query
	} {
		earlier := map[candidate.Route]candidate.EarlierTraffic{route: {Group: c.queried}}
		served := candidate.RouteCounts{Route: route, Canary: c.canary}
		subtractCanary(earlier, candidate.Counts{Routes: []candidate.RouteCounts{served}})
		if got := earlier[route].Group; got != c.want {
			t.Errorf("%+v without %+v: got %+v", c.queried, c.canary, got)
		}
	}
}
