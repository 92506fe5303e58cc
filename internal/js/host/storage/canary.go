package storage

import (
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
)

// duringCanary is the store for a request of either group of a canary. The groups share all entries, so that updates
// and deletions reach both. Those that the canary wrote expire if it is aborted.
type duringCanary struct {
	*Cache
	request *candidate.Open
}

func (s duringCanary) get(k key) []byte {
	e := s.lookup(k)
	s.request.Saw(e.canary)
	return e.value
}

func (s duringCanary) set(k key, value []byte, expires time.Time) {
	s.add(k, entry{value, expires, s.request.Mark()})
}
