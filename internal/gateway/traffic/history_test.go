package traffic

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

// epoch is a time at which all frames begin.
const epoch = 20_000 * day

// counter is a route or a service.
type counter struct {
	key   Key
	meter Meter
}

func (c *counter) count(r *Recorder, status, bucket int, n uint64) {
	c.meter.add(status, bucket, uint32(n))
	if r != nil {
		r.enqueue(c.key, &c.meter)
	}
}

func routeCounter(name string) *counter { return &counter{key: Key{Route, "default", name, ""}} }

// queryForLast returns the query for the seconds before now.
func queryForLast(seconds, now int64) *Query {
	return &Query{From: unixTime(now - seconds), To: unixTime(now + 1)}
}

func (t timeline) requests() (n uint64) {
	for i := range t.Points {
		n += any(&t.Points[i]).(*Counts).requests()
	}
	return n
}

// Whatever the budget and the clock do, each point of a series is the exact sum of the requests in its interval.
func TestPointsAreExact(t *testing.T) {
	for seed := range uint64(12) {
		random := seedtest.Rand(seed, 0)
		r, now := NewRecorder(), int64(epoch+random.IntN(day))
		r.detailHistory.budget = 12_000 << (seed % 4)
		routes := []*counter{
			routeCounter("a"),
			routeCounter("b"),
			routeCounter("c"),
			routeCounter("a"),
		} // a canary can have a second a

		type request struct {
			at     int64
			name   string
			counts Counts
		}

		var requests []request
		for begin := now; now < begin+20*hour; {
			now += []int64{1, tick, tick, minute, 17 * minute, -3 * minute}[random.IntN(6)]
			r.Tick(unixTime(now))
			for range random.IntN(4) {
				c, status, bucket, n := routes[random.IntN(
					len(routes),
				)], 100+random.IntN(500), random.IntN(bucketCount), uint64(1)<<random.IntN(24)
				c.count(r, status, bucket, n)
				var one Counts
				one[statusColumn(status)], one[firstBucket+bucket] = n, n
				requests = append(requests, request{now, c.key.Name, one})
			}

			r.Tick(unixTime(now))
			if r.detailHistory.size > r.detailHistory.budget {
				t.Fatalf(
					"seed %d: the history has %d bytes, want at most %d",
					seed, r.detailHistory.size, r.detailHistory.budget,
				)
			}
		}

		for _, name := range []string{"", "a", "b"} {
			for _, seconds := range []int64{minute, hour, 7 * hour, day} {
				q := queryForLast(seconds, now)
				q.Route = name
				got := r.timeline(q, unixTime(now))
				want := make([]Counts, len(got.Points))

				for _, req := range requests {
					if i := (req.at - got.Start) / got.Step; req.at >= got.Start && int(i) < len(want) &&
						(name == "" || name == req.name) {
						want[i].add(&req.counts)
					}
				}

				what := fmt.Sprintf("seed %d, route %q, last %d s", seed, name, seconds)
				if !slices.Equal(got.Points, want) {
					t.Fatalf("%s: points from %d by %d:\n%v, want\n%v", what, got.Start, got.Step, got.Points, want)
				}
				if got.Start > now-seconds {
					t.Fatalf("%s: the series starts at %d, want %d or earlier", what, got.Start, now-seconds)
				}
				if end := got.Start + got.Step*int64(len(want)); end <= now {
					t.Fatalf("%s: the series ends at %d, want later than %d", what, end, now)
				}
			}
		}
	}
}

func TestStepsAndExpiry(t *testing.T) {
	r, gone, busy, now := NewRecorder(), routeCounter("gone"), routeCounter("busy"), int64(epoch)
	gone.count(r, 500, 0, 1)
	for ; now < epoch+day+hour; now += minute {
		busy.count(r, 200, 0, 1)
		r.Tick(unixTime(now))
	}

	for seconds, want := range map[int64]int64{15 * minute: tick, hour: tick, 6 * hour: minute, day: 5 * minute} {
		q := queryForLast(seconds, now)
		q.Route = "busy"
		if got := r.timeline(q, unixTime(now)); got.Step != want || got.requests() != uint64(seconds/minute) {
			t.Errorf(
				"last %d s: step %d with %d requests, want step %d with %d",
				seconds, got.Step, got.requests(), want, seconds/minute,
			)
		}
	}

	if _, ok := r.detailHistory.ids[gone.key]; ok || r.detailHistory.frames[0].end() < now-day-minute {
		t.Error("the history has a route or a frame that is over a day old, want them dropped")
	}
	routeCounter("new").count(r, 200, 0, 1) // it gets the free ID
	rows := r.ranking(&Query{Kind: Route, To: unixTime(now + 1)}, unixTime(now)).Rows
	if len(rows) != 2 {
		t.Fatalf("ranking after reusing an expired route's ID = %v, want 2 rows", rows)
	}
	if rows[1].Key.Name != "new" || rows[1].Counts.requests() != 1 {
		t.Errorf("second row = %v, want the route new with 1 request", rows[1])
	}
}

func TestWrongClockKeepsData(t *testing.T) {
	for _, wrong := range []int64{epoch + 400*day, 1000, -1000} {
		r, c := NewRecorder(), routeCounter("r")
		for _, now := range []int64{epoch, wrong, wrong + tick, epoch + minute} {
			c.count(r, 200, 0, 1)
			r.Tick(unixTime(now))
		}

		if got := r.timeline(queryForLast(hour, epoch+minute), unixTime(epoch+minute)).requests(); got != 2 {
			t.Errorf("after the time %d: %d requests, want 2", wrong, got)
		}
		for i := range int64(hour/tick + 2) {
			r.Tick(unixTime(epoch + minute + i*tick))
		}

		if frames := r.detailHistory.frames; frames[0].Start < epoch || frames[len(frames)-1].Start > epoch+minute {
			t.Errorf("frames of the time %d have not expired", wrong)
		}
	}
}

func TestTooManyNames(t *testing.T) {
	r := NewRecorder()
	for i := range maxSeries + 5 {
		routeCounter(fmt.Sprint(i)).count(r, 200, 0, 1)
	}
	top := r.ranking(&Query{Kind: Route, To: unixTime(epoch + 1)}, unixTime(epoch))
	if first := top.Rows[0]; first.Key.Name != overflowName || first.Counts.requests() != 5 {
		t.Errorf("first row with 5 routes too many = %v, want %q with 5 requests", first, overflowName)
	}
	if len(top.Rows) != MaxRows {
		t.Errorf("the ranking has %d rows, want %d", len(top.Rows), MaxRows)
	}
	if !top.Truncated {
		t.Error("the ranking claims to be complete, want it marked as truncated")
	}
}

func TestSamplingLosesNothing(t *testing.T) {
	r, c := NewRecorder(), new(Meter)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for i := range 2000 {
				r.Count(Key{Kind: Route}, c, 200, 0)
				if i%20 == 0 {
					r.Tick(unixTime(epoch))
				}
			}
		})
	}

	wg.Wait()
	if got := r.timeline(queryForLast(hour, epoch), unixTime(epoch)).requests(); got != 8000 {
		t.Errorf("%d requests, want 8000", got)
	}
}
