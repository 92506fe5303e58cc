package traffic

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

func TestPercentilesAreWithinTenPercent(t *testing.T) {
	random := seedtest.Rand(1, 0)
	for range 500 {
		var m Meter
		least, spread := math.Pow(10, 3+8*random.Float64()), float64(random.IntN(3))
		all := make([]time.Duration, 1+random.IntN(200))
		for i := range all {
			all[i] = time.Duration(least * math.Pow(10, spread*random.Float64()))
			m.add(200, bucketOf(all[i]), 1)
		}

		slices.Sort(all)
		var c Counts
		m.drainTo(&c)
		for _, q := range []float64{.5, .95, .99} {
			if got, want := c.quantile(q), all[int(math.Ceil(q*float64(len(all))))-1]; (got - want).Abs() > want/10 {
				t.Fatalf("quantile %v: %s, want %s", q, got, want)
			}
		}
	}
}

func TestCoarseCountsSurviveConversion(t *testing.T) {
	random := seedtest.Rand(1, 0)
	for range 200 {
		var c coarseCounts
		for i := range c {
			c[i] = random.Uint64N(1 << random.IntN(40))
		}
		if fine := c.toFine(); fine.toCoarse() != c {
			t.Fatalf("%v became %v", c, fine.toCoarse())
		}
	}
}

// releasedResponse is a ranking as nodes with coarse counts declare it.
type releasedResponse struct {
	Ranking struct {
		Rows []struct {
			Key struct {
				Kind            uint8
				Namespace, Name string
			}
			Counts [24]uint64
		}
	}
}

// releasedLink passes queries through the message types of those nodes, which tests both directions.
type releasedLink struct{ Cluster }

func (l releasedLink) Ask(ctx context.Context, id string, request []byte) ([]byte, error) {
	var req struct{ Topic, Query json.RawMessage }
	if err := json.Unmarshal(request, &req); err != nil {
		return nil, err
	}

	request, _ = json.Marshal(req)
	data, err := l.Cluster.Ask(ctx, id, request)
	if err != nil {
		return nil, err
	}

	var res releasedResponse
	if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&res); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = gob.NewEncoder(&out).Encode(res)
	return out.Bytes(), err
}

func TestMixedClusterMerges(t *testing.T) {
	nodes := newCluster("a", "b")
	nodes["a"].Cluster = releasedLink{nodes["a"]}
	nodes["a"].Recorder.Count(Key{Service, "default", "s", "x:80"}, new(Meter), 200, time.Millisecond)
	nodes["b"].Recorder.Count(Key{Service, "default", "s", "y:80"}, new(Meter), 500, 2*time.Second)
	got := nodes["a"].Ranking(t.Context(), Query{Kind: Service, To: time.Now().Add(time.Hour), Limit: 5})
	if len(got.Rows) != 1 {
		t.Fatalf("Ranking of one service on two releases = %+v, want 1 row", got)
	}
	if got.Rows[0].Status != (Classes{Successful: 1, ServerError: 1}) {
		t.Errorf("merged statuses = %+v, want one success and one server error", got.Rows[0].Status)
	}
	if got.Rows[0].P99 < time.Second {
		t.Errorf("merged P99 = %v, want at least 1s", got.Rows[0].P99)
	}
}
