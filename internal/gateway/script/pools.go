package script

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// pools holds the VMs of a program. A module may keep whatever it reads in a variable, so requests that see the changes
// of a candidate (a canary or a rehearsal) never share a VM with requests that do not.
type pools struct {
	create func() *js.Pool
	live   atomic.Pointer[js.Pool] // for requests that no candidate affects

	mu             sync.Mutex
	candidateBegan time.Time // identifies the candidate that byViewMode belongs to
	byViewMode     map[overlay.ViewMode]*js.Pool
	closed         bool
}

func newPools(create func() *js.Pool) *pools {
	p := &pools{create: create, byViewMode: map[overlay.ViewMode]*js.Pool{}}
	p.live.Store(create())
	return p
}

// poolFor returns the pool for a request with the given view of a candidate's changes, which may be nil. Baseline
// requests, which are compared with the candidate but do not see it, normally use the live pool. If the candidate
// changes data, they get new VMs too, so that a module reads the data again and thereby reveals that it depends on it.
func (p *pools) poolFor(view *overlay.View) *js.Pool {
	if view == nil {
		return p.live.Load()
	}
	began, mode := view.GroupKey()
	if mode == overlay.Baseline && !view.ChangesData() {
		return p.live.Load()
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.candidateBegan.Equal(began) { // the first request of a new candidate
		p.closeCandidatePools()
		p.candidateBegan = began
		if view.ChangesData() && mode != overlay.InReplay {
			// Replace the live VMs, or the old data that they hold would return after a promotion.
			p.live.Swap(p.newPool()).Close()
		}
	}

	if p.byViewMode[mode] == nil {
		p.byViewMode[mode] = p.newPool()
	}
	return p.byViewMode[mode]
}

// newPool returns a pool that keeps no idle VMs if p is closed. p.mu must be held.
func (p *pools) newPool() *js.Pool {
	pool := p.create()
	if p.closed {
		pool.Close()
	}
	return pool
}

func (p *pools) closeCandidatePools() {
	for _, pool := range p.byViewMode {
		pool.Close()
	}
	clear(p.byViewMode)
}

// close releases the idle VMs. Requests in flight can still borrow VMs.
func (p *pools) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.live.Load().Close()
	p.closeCandidatePools()
}
