package rollout

import (
	"runtime"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/chain"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
)

// maxWaiting is the capacity of the queue. Further requests are skipped.
const maxWaiting = 128

// Queue replays finished requests in the background, so that clients never wait for a rehearsal (a replay of live
// requests against a change under test, the candidate).
type Queue struct {
	mu      sync.Mutex
	waiting []func()
	workers int
	states  map[string]*rehearsalState // by the ID of their candidate
}

func (q *Queue) isFull() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) >= maxWaiting
}

// add queues work. It returns false if the queue is full.
func (q *Queue) add(work func()) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) >= maxWaiting {
		return false
	}

	q.waiting = append(q.waiting, work)
	if q.workers < max(1, runtime.GOMAXPROCS(0)/2) {
		q.workers++
		go q.work()
	}
	return true
}

// timeSlice is how long a worker runs before it pauses for half that time, to leave the CPU to live requests.
const timeSlice = 2 * time.Millisecond

// work runs the queued functions until the queue is empty. It pauses after each timeSlice.
func (q *Queue) work() {
	sliceStart := time.Now()
	for {
		if worked := time.Since(sliceStart); worked > timeSlice {
			<-time.After(worked / 2)
			sliceStart = time.Now()
		}

		next, ok := q.takeOrRetire()
		if !ok {
			return
		}
		next()
	}
}

// takeOrRetire removes and returns the oldest queued function. If there is none, it stops counting the caller as a
// worker and returns false.
func (q *Queue) takeOrRetire() (work func(), ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		q.workers--
		return nil, false
	}

	work = q.waiting[0]
	q.waiting[0] = nil // so that it can be garbage collected
	q.waiting = q.waiting[1:]
	return work, true
}

// ensureState returns the state of a candidate's rehearsal, which is kept until the rehearsal ends.
func (q *Queue) ensureState(id string, live *chain.Set, rehearser *gateway.Rehearser) *rehearsalState {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.states == nil {
		q.states = map[string]*rehearsalState{}
	}

	if q.states[id] == nil {
		state := newRehearsalState(live)
		q.states[id] = state
		rehearser.OnEnd(func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			delete(q.states, id)
			state.chains.Close()
		})
	}
	return q.states[id]
}
