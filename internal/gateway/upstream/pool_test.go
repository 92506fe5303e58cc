package upstream

import (
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestFirstLookupEndsWithTotalTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, began := newFleet(resource.Service{TotalTimeout: resource.Duration(time.Second)}, responds), time.Now()
		pending := &lookup{ready: make(chan struct{})}
		pending.result.Store(new(lookupResult))
		f.service.pool.Store(&pool{lookups: []*lookup{pending}})
		if c := f.get(t.Context(), "/"); c.status != http.StatusServiceUnavailable || time.Since(began) != time.Second {
			t.Errorf("got %d after %s", c.status, time.Since(began))
		}
	})
}

func TestDialsListBackupsLast(t *testing.T) {
	s := newFleet(resource.Service{}, responds).service
	s.pool.Store(&pool{targets: []*Target{{Dial: "a:1", priority: 1}, {Dial: "b:1"}, {Dial: "c:1"}}})
	if got, err := s.DialAddresses(t.Context()); err != nil || !slices.Equal(got, []string{"b:1", "c:1", "a:1"}) {
		t.Errorf("DialAddresses = %v, %v; want [b:1 c:1 a:1]", got, err)
	}
}
