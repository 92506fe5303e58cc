package traffic

import (
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestConsumersOfAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, start := newCluster("a", "b", "old"), time.Now()
		var meters [3]ConsumerMeter
		var wg sync.WaitGroup
		a, b, cart := nodes["a"].Recorder, nodes["b"].Recorder, Key{Namespace: "shop", Name: "cart"}
		a.CountConsumer(cart, &meters[0], "early", "app")
		<-time.After(time.Minute + time.Second)
		for range 10 {
			wg.Go(func() { a.CountConsumer(cart, &meters[0], "ada", "app") })
		}

		wg.Wait()
		b.CountConsumer(cart, &meters[1], "ada", "")
		b.CountConsumer(Key{Namespace: "bank", Name: "pay"}, &meters[2], "ada", "app")
		now := time.Now()
		for name, tt := range map[string]struct {
			query Query
			want  []ConsumerRow
		}{
			"before": {Query{From: start, To: start.Add(time.Minute)}, []ConsumerRow{{"shop", "early", 1}}},
			"route":  {Query{From: now, To: now, Route: "cart"}, []ConsumerRow{{"shop", "ada", 11}}},
			"service": {
				Query{From: now, To: now, Service: "app"}, []ConsumerRow{{"shop", "ada", 10}, {"bank", "ada", 1}},
			},
			"namespace": {Query{From: now, To: now, Namespaces: []string{"bank"}}, []ConsumerRow{{"bank", "ada", 1}}},
		} {
			got := nodes["a"].Consumers(t.Context(), tt.query)
			want := Consumers{Range{got.From, got.From.Add(time.Minute), []string{"OLD"}}, tt.want, 0, start}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", name, diff)
			}
		}
	})
}

// Each true count lies within the reported range, also if lists overflow and rows are left out.
func TestConsumersUndercount(t *testing.T) {
	for _, routes := range []int{1, 500} {
		const requests = 10_000
		node, start := newCluster("a")["a"], time.Now()
		meters, uncounted := make([]ConsumerMeter, routes), map[string]uint64{}
		for i := range requests {
			name := strconv.Itoa(i)
			if i > requests/2 && i%3 == 0 {
				name = "flood"
			}
			uncounted[name]++
			node.Recorder.CountConsumer(Key{Name: strconv.Itoa(i % routes)}, &meters[i%routes], name, strconv.Itoa(i%2))
		}

		got := node.Consumers(t.Context(), Query{From: start, To: time.Now()})
		if got.Rows[0].Name != "flood" {
			t.Errorf("%d routes: the busiest consumer is %v, want flood", routes, got.Rows[0])
		}
		if len(got.Rows) > MaxRows {
			t.Errorf("%d routes: Consumers returned %d rows, want at most %d", routes, len(got.Rows), MaxRows)
		}
		if got.Undercount > 2*requests/listSize {
			t.Errorf("%d routes: undercount = %d, want at most %d", routes, got.Undercount, 2*requests/listSize)
		}

		for _, row := range got.Rows {
			uncounted[row.Name] -= row.Requests // wraps around if the count is too high
		}

		for name, n := range uncounted {
			if n > got.Undercount {
				t.Fatalf("%d routes: %s lacks %d requests, want at most %d", routes, name, n, got.Undercount)
			}
		}
	}
}

func TestConsumersDropOldestLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, start := newCluster("a")["a"], time.Now()
		for i := range maxLists + 1 {
			node.Recorder.CountConsumer(Key{Name: strconv.Itoa(i)}, new(ConsumerMeter), "ada", "")
		}
		got := node.Consumers(t.Context(), Query{From: start, To: start.Add(time.Minute)})
		if got.Rows[0].Requests != maxLists || !got.CompleteFrom.Equal(got.To) {
			t.Errorf("got %+v, want %d requests in an incomplete minute", got, maxLists)
		}
	})
}

// BenchmarkCountConsumer has all cores count for one route, whose consumers take turns.
func BenchmarkCountConsumer(b *testing.B) {
	for _, n := range []int{1, listSize, 10_000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			r, meter, names := NewRecorder(), new(ConsumerMeter), make([]string, n)
			for i := range names {
				names[i] = "customer-" + strconv.Itoa(100_000+i)
			}
			b.ReportAllocs()
			b.ResetTimer()
			b.RunParallel(func(pb *testing.PB) {
				for i := 0; pb.Next(); i++ {
					r.CountConsumer(Key{Name: "cart"}, meter, names[i%n], "app")
				}
			})
		})
	}
}
