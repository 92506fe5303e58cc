package js

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	// maxNamedDependencies is how many dependencies the error of a call names.
	maxNamedDependencies = 3
	// maxSampledCalls is how many calls of a route are examined for a request that gets no VM. A crowd of such requests
	// must stay cheap.
	maxSampledCalls = 100
)

// Dependency is something outside the gateway that a script can wait for.
type Dependency struct {
	// Name completes "waiting for", as in "service sessions".
	Name string
	// Setting is what limits the wait, as in "its requestTimeout".
	Setting string

	isShared bool // it is a call's own service, but the timeout counts because of [Waits.Follow]
}

func (d Dependency) describe() string {
	if d.isShared {
		return d.Name + " (this counts while other requests await the result: to wait longer, raise timeout)"
	}
	return d.Name + " (to give up sooner, set " + d.Setting + ")"
}

// Wait is something that a call waits for. It must not change between [Waits.Begin] and [Waits.End].
type Wait struct {
	// Dependency is zero for the client, and for others that have no name.
	Dependency
	// IsOwn is true for the call's own client or service. The request would wait for these without a script too, and
	// has limits for that, so the call's timeout pauses.
	IsOwn bool
	// Cancel, if not nil, ends the wait when the call's time is up or the call is evicted. It runs on another
	// goroutine, and never after End has returned.
	Cancel func(cause error)
}

// Waits records what a call is waiting for. That decides whether its timeout counts, and lets a timeout or a lack of
// VMs name the dependency that hangs. It is safe for concurrent use.
type Waits struct {
	clock *callClock // nil between two calls

	wasFollowed atomic.Bool // see Follow

	mu       sync.Mutex
	pending  []*Wait  // oldest first
	canceled []*Wait  // those that were pending when the time was up
	followed []*Waits // of other calls, whose result this one awaits
}

// WaitsOf returns the record of the running call. Between two calls, it returns one that lasts until the next call
// begins or the VM is returned.
func WaitsOf(vm *VM) *Waits {
	if vm.waits != nil {
		return vm.waits
	}

	vm.waits = new(Waits)
	if vm.inCall {
		vm.Context() // sets vm.clock
		vm.waits.clock = vm.clock
		vm.clock.waits.Store(vm.waits)
	}
	if loans := vm.borrowerLoans; loans != nil {
		loans.waits.add(vm.waits)
	}
	return vm.waits
}

// forgetWaits ends the record that [WaitsOf] has returned, if there is one.
func (vm *VM) forgetWaits() {
	if vm.waits != nil && vm.borrowerLoans != nil {
		vm.borrowerLoans.waits.remove(vm.waits)
	}
	vm.waits = nil
}

// Begin notes the beginning of a wait.
func (w *Waits) Begin(wait *Wait) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isFinal() { // a body can outlive its call
		return
	}

	w.pending = append(w.pending, wait)
	if wait.IsOwn && w.clock != nil {
		w.clock.pause()
	}
}

// End undoes one call of Begin.
func (w *Waits) End(wait *Wait) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isFinal() {
		return
	}

	w.pending = deleteOne(w.pending, wait)
	if wait.IsOwn && w.clock != nil {
		w.clock.resume()
	}
}

// CountAll makes the call's timeout count every wait from now on. It is for a call that outlives its request, whose
// limits then end no wait.
func (w *Waits) CountAll() { w.clock.hold() }

// HasExpired reports whether the call's timeout has rejected any of its operations.
func (w *Waits) HasExpired() bool { return w.clock.hasExpired.Load() }

// cancelAll calls cancel, and then cancels each pending wait, unless the call is over. w may be nil.
func (w *Waits) cancelAll(cause error, cancel context.CancelCauseFunc) {
	if w == nil {
		cancel(cause)
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isFinal() { // pending may have waits that have ended
		return
	}

	w.canceled = slices.Clone(w.pending)
	cancel(cause)
	for _, wait := range w.pending {
		if wait.Cancel != nil {
			wait.Cancel(cause)
		}
	}
}

// Follow notes that the call waits for another call, and so for that one's dependencies, until stop is called.
// Meanwhile, the other call's timeout counts every wait, or one lost request could hold up all its followers.
func (w *Waits) Follow(other *Waits) (stop func()) {
	if other == w {
		return func() {}
	}
	other.clock.hold()
	other.wasFollowed.Store(true)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.followed = append(w.followed, other)

	return func() {
		other.clock.release()
		if other.HasExpired() { // this call's time is probably almost up too, for the same reason
			return
		}

		w.mu.Lock()
		defer w.mu.Unlock()
		if !w.isFinal() {
			w.followed = deleteOne(w.followed, other)
		}
	}
}

// isFinal reports whether the call is over. Its timeout ends all its waits, and the error is made only after that.
func (w *Waits) isFinal() bool { return w.clock != nil && w.clock.call.Err() != nil }

func deleteOne[T comparable](list []T, item T) []T {
	if i := slices.Index(list, item); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}

// dependencies returns what the call waits for, or has waited for in vain, each once. It follows other calls by one
// step only, because they may wait for each other.
func (w *Waits) dependencies() (distinct []Dependency) {
	w.mu.Lock()
	calls := append([]*Waits{w}, w.followed...)
	w.mu.Unlock()

	for _, call := range calls {
		call.mu.Lock()
		for _, wait := range slices.Concat(call.canceled, call.pending) {
			d := wait.Dependency
			d.isShared = wait.IsOwn && call.wasFollowed.Load()
			if d.Name != "" && len(distinct) < maxNamedDependencies && !slices.Contains(distinct, d) {
				distinct = append(distinct, d)
			}
		}
		call.mu.Unlock()
	}
	return distinct
}

// describe returns the end of a timeout's message, or "" if the call waited for no dependency. w may be nil.
func (w *Waits) describe() string {
	if w == nil {
		return ""
	}

	var names []string
	for _, d := range w.dependencies() {
		names = append(names, d.describe())
	}
	if len(names) == 0 {
		return ""
	}
	return ", waiting for " + strings.Join(names, " and ")
}

// GaveUpOn wraps the error with which a script's own time limit ends a wait for d. If the script does not catch it, the
// error of its call names d.
func GaveUpOn(d Dependency, err error) error { return &gaveUpError{error: err, name: d.Name} }

type gaveUpError struct {
	error
	name string
}

// Unwrap returns the cause.
func (e *gaveUpError) Unwrap() error { return e.error }

// routeWaits holds the records of the VMs that one route has borrowed.
type routeWaits struct {
	mu  sync.Mutex
	all map[*Waits]struct{}
}

func (r *routeWaits) add(w *Waits) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		r.all = map[*Waits]struct{}{}
	}
	r.all[w] = struct{}{}
}

func (r *routeWaits) remove(w *Waits) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.all, w)
}

// describe returns the end of a message about a lack of VMs, which names the dependency that most of them wait for. It
// is "" if there is none.
func (r *routeWaits) describe() string {
	r.mu.Lock()
	defer r.mu.Unlock()

	var commonest Dependency
	counts := map[Dependency]int{}
	sampled := 0
	for w := range r.all {
		for _, d := range w.dependencies() {
			counts[d]++
			if counts[d] > counts[commonest] {
				commonest = d
			}
		}

		sampled++
		if sampled == maxSampledCalls {
			break
		}
	}

	if len(counts) == 0 {
		return ""
	}
	return "; hooks are waiting for " + commonest.describe()
}
