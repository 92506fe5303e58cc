package change_test

import (
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// TestCounts: of many who count at once none is lost, and none gets past the schema.
func TestCounts(t *testing.T) {
	const clients, each = 8, 15
	for name, tt := range map[string]struct {
		schema string
		most   int
	}{
		"without a schema": {"", clients * each},
		"with a limit":     {`{"properties":{"n":{"maximum":50}}}`, 50},
	} {
		t.Run(name, func(t *testing.T) {
			store := changetest.New(t)
			w := change.Writer{Store: store}
			if _, err := w.Apply(t.Context(), change.Change{Object: collection("c", tt.schema)}); err != nil {
				t.Fatal(err)
			}
			var mu sync.Mutex
			seen := map[string]bool{}
			var wg sync.WaitGroup
			for range clients {
				wg.Go(func() {
					for range each {
						result, err := w.Apply(t.Context(), change.Change{
							Object: document("c", "d", `{"of":1.50}`), Increment: resource.Increment{"n": 1},
						})
						if err != nil {
							if err.Error() != "data.n must be at most 50" {
								t.Error(err)
							}
							continue
						}
						mu.Lock()
						seen[string(result.Each[0].Object.(*resource.Document).Data)] = true
						mu.Unlock()
					}
				})
			}
			wg.Wait()
			if len(seen) != tt.most || !seen[`{"of":1.50,"n":50}`] {
				t.Errorf("%d different counts, want %d: %v", len(seen), tt.most, seen)
			}
		})
	}
}

// TestCountsRefused: what cannot count is a mistake in a field.
func TestCountsRefused(t *testing.T) {
	store := changetest.New(t)
	w := change.Writer{Store: store}
	if _, err := w.Apply(
		t.Context(), change.Change{Object: collection("c", "")},
		change.Change{Object: document("c", "text", `{"n":"1"}`)},
		change.Change{Object: document("c", "list", `[]`)},
		change.Change{Object: document("c", "full", `{"n":9007199254740991}`)},
	); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Apply(t.Context(), change.Change{
		Object: document("c", "d", `{}`), Increment: resource.Increment{},
	}); err == nil || err.Error() != `increment must name a numeric field, such as {"hits": 1}` {
		t.Errorf("nothing: %v", err)
	}
	for name, tt := range map[string]struct {
		object resource.Object
		by     int64
		want   string
	}{
		"a text":   {document("c", "text", `{}`), 1, "data.n must be an integer to be incremented"},
		"a list":   {document("c", "list", `{}`), 1, "data must be an object to increment its fields"},
		"too much": {document("c", "full", `{}`), 1, "data.n would exceed 9007199254740991"},
		"at once": {
			document("c", "new", `{}`), 1 << 60, "increment.n must be from -9007199254740991 to 9007199254740991",
		},
		"no counter": {
			collection("d", ""), 1, "only documents can be incremented, and collection default/d is not one",
		},
	} {
		before := store.DB().Applied()
		_, err := w.Apply(t.Context(), change.Change{Object: tt.object, Increment: resource.Increment{"n": tt.by}})
		if err == nil || err.Error() != tt.want || store.DB().Applied() != before {
			t.Errorf("%s: %v, want %s", name, err, tt.want)
		}
	}
}
