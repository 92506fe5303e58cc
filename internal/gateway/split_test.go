package gateway

import (
	"math"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Over any 100 consecutive requests, each share is within 2 percentage points of its weight. In the long run, even a
// tiny one gets its part.
func TestSharesFollowTheirWeights(t *testing.T) {
	const requests = 20_000
	rnd, r := seedtest.Rand(1, 2), httptest.NewRequest(http.MethodGet, "/", nil)
	for range 30 {
		entries := []map[string]int{{"weight": 1}}
		for range 1 + rnd.IntN(8) {
			entries = append(entries, map[string]int{"weight": rnd.IntN(1 << rnd.IntN(12))})
		}

		split, _ := resource.MarshalUnescaped(entries)
		route := &resource.Route{Name: "r", Paths: []string{"/"}, Split: split}
		objs := &namespaceObjects{namespace: new(resource.Namespace), routes: map[string]*resource.Route{"r": route}}
		n, err := compile(objs, nil, script.Bundles{})
		if err != nil {
			t.Fatal(err)
		}

		shares, drawn := route.Shares(), []int{}
		recent, total := make([]float64, len(shares)), make([]float64, len(shares))
		for i := range requests {
			m := Match{Route: n.Routes["r"].shares[0], namespace: n}
			m.PickSplitShare(r, nil)
			drawn = append(drawn, m.Route.Share.Index)
			recent[drawn[i]]++
			total[drawn[i]]++
			if i < 99 {
				continue
			}

			for _, share := range shares {
				if math.Abs(recent[share.Index]-share.Percent) >= 2 {
					t.Fatalf(
						"%s: the 100 requests up to %d went to %v, want share %d less than 2 from %v",
						split, i, recent, share.Index, share.Percent,
					)
				}
			}

			recent[drawn[i-99]]--
		}

		for _, share := range shares {
			got, want := total[share.Index], share.Percent*requests/100
			if math.Abs(got-want) > 5 {
				t.Errorf("%s: share %d got %v requests, want within 5 of %v", split, share.Index, got, want)
			}
			if want == 0 && got > 0 {
				t.Errorf("%s: share %d has no weight but got %v requests, want none", split, share.Index, got)
			}
		}
	}
}
