package js

import (
	"context"
	"slices"
	"strings"
	"sync"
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
}

func (d Dependency) describe() string { return d.Name + " (to give up sooner, set " + d.Setting + ")" }

// Waits records the dependencies that a call is waiting for, so that a timeout or a lack of VMs can name the one that
// hangs. It is safe for concurrent use.
type Waits struct {
	call context.Context // nil between two calls

	mu       sync.Mutex
	pending  []Dependency // oldest first
	followed []*Waits     // of other calls, whose result this one awaits
}

// WaitsOf returns the record of the running call. Between two calls, it returns one that lasts until the next call
// begins or the VM is returned.
func WaitsOf(vm *VM) *Waits {
	if vm.waits != nil {
		return vm.waits
	}

	vm.waits = new(Waits)
	if vm.inCall {
		vm.waits.call = vm.Context()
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

// Begin notes that the call waits for d.
func (w *Waits) Begin(d Dependency) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isFinal() { // a fetched body can outlive its call
		w.pending = append(w.pending, d)
	}
}

// End undoes one call of Begin.
func (w *Waits) End(d Dependency) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isFinal() {
		w.pending = deleteOne(w.pending, d)
	}
}

// Follow notes that the call waits for another call, and so for that one's dependencies, until stop is called.
func (w *Waits) Follow(other *Waits) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.followed = append(w.followed, other)

	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if !w.isFinal() {
			w.followed = deleteOne(w.followed, other)
		}
	}
}

// isFinal reports whether the call is over. Its timeout ends all its waits, and the error is made only after that.
func (w *Waits) isFinal() bool { return w.call != nil && w.call.Err() != nil }

func deleteOne[T comparable](list []T, item T) []T {
	if i := slices.Index(list, item); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}

// dependencies returns what the call waits for, each once. It follows other calls by one step only, because they may
// wait for each other.
func (w *Waits) dependencies() (distinct []Dependency) {
	w.mu.Lock()
	calls := append([]*Waits{w}, w.followed...)
	w.mu.Unlock()

	for _, call := range calls {
		call.mu.Lock()
		for _, d := range call.pending {
			if len(distinct) < maxNamedDependencies && !slices.Contains(distinct, d) {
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
