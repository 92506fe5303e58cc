package node

import (
	"strconv"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
)

// However faults are spread over up to five edges, at least half of them stay in the load balancer.
func TestFaultsLeaveEnoughNodes(t *testing.T) {
	for size, cases := 1, 3; size <= 5; size, cases = size+1, cases*3 {
		for digits := range cases {
			faults, faulty := make([]int, size), 0
			for i := range faults {
				faults[i], digits = digits%3, digits/3
				faulty += min(faults[i], 1)
			}

			out := 0
			for self, count := range faults {
				peers := map[string]PeerCheck{
					"lagging":  {Serving: true, Applied: 6, Pool: "edges"},
					"starting": {Applied: 7, Pool: "edges"},
					"voter":    {Serving: true, Applied: 7, Pool: "voters"},
				}

				for i, count := range faults {
					if i != self {
						peers[strconv.Itoa(i)] = PeerCheck{Faults: count, Serving: true, Applied: 7, Pool: "edges"}
					}
				}
				if compareFaults(make(adminapi.Faults, count), 7, "edges", peers).Replaceable {
					out++
				}
			}

			if 2*out > size {
				t.Errorf("with the faults %v, %d nodes leave, want at most half", faults, out)
			}
			if 2*faulty <= size && out != faulty {
				t.Errorf("with the faults %v, %d nodes leave, want the %d faulty ones", faults, out, faulty)
			}
		}
	}
}

func TestOutdatedNeedsReplacement(t *testing.T) {
	self, newer := PeerCheck{Serving: true, Applied: 7}, PeerCheck{Serving: true, Applied: 8}
	for name, tt := range map[string]struct {
		peers map[string]PeerCheck
		want  bool
	}{
		"half are newer":      {map[string]PeerCheck{"a": newer}, true},
		"a minority is newer": {map[string]PeerCheck{"a": newer, "b": self}, false},
		"no peer":             {nil, false},
		"nothing has changed": {map[string]PeerCheck{"a": self}, false},
		"exiting":             {map[string]PeerCheck{"a": {Applied: 8}}, false},
		"another pool":        {map[string]PeerCheck{"a": {Serving: true, Applied: 8, Pool: "edges"}}, false},
		"more faults":         {map[string]PeerCheck{"a": {Serving: true, Applied: 8, Faults: 1}}, false},
		"no quorum": {
			map[string]PeerCheck{"a": {Serving: true, Applied: 8, Failed: []string{adminapi.CheckLeader}}}, false,
		},
	} {
		if got := isOutdated(self, tt.peers); got != tt.want {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
	}
}
