package schedule

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

// cluster is what nodes agree on, and what has run there.
type cluster struct {
	mu     sync.Mutex
	last   map[string]string
	down   bool
	locked map[string]bool
	runs   []string
	jobs   []Job
	change chan struct{}
}

func newCluster(jobs ...Job) *cluster {
	return &cluster{last: map[string]string{}, locked: map[string]bool{}, jobs: jobs, change: make(chan struct{})}
}

// node is one of its nodes.
func (c *cluster) node(name string) *Keeper {
	return &Keeper{
		Jobs: func() ([]Job, <-chan struct{}) {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.jobs, c.change
		},
		IsSlotClaimed: func(job, slot string) bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return name != "b" && c.last[job] >= slot // b lags behind
		},
		RunIfUnlocked: func(ctx context.Context, job string, run func(context.Context)) (bool, error) {
			c.mu.Lock()
			busy := c.locked[job]
			c.locked[job] = true
			c.mu.Unlock()
			if busy {
				return true, nil
			}

			run(ctx)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.locked[job] = false
			return false, nil
		},
		ClaimSlot: func(_ context.Context, job, slot string) (bool, error) {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.down {
				return false, errors.New("no leader")
			}
			if c.last[job] >= slot {
				return false, nil
			}
			c.last[job] = slot
			return true, nil
		},
		Run: func(context.Context, Job, time.Time) error { return nil },
		OnRunEnded: func(_ context.Context, job Job, due time.Time, _ error) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.runs = append(c.runs, fmt.Sprintf("%s %s", job.Name, due.Sub(start)))
		},
		OnStartFailed: func(Job, error) {},
	}
}

// put changes the jobs.
func (c *cluster) put(jobs ...Job) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.jobs = jobs
	close(c.change)
	c.change = make(chan struct{})
}

func (c *cluster) expect(t *testing.T, runs ...string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	slices.Sort(c.runs)
	if got := strings.Join(c.runs, ", "); got != strings.Join(runs, ", ") {
		t.Errorf("after %s these have run: %s; want %s", time.Since(start), got, strings.Join(runs, ", "))
	}
	c.runs = nil
}

// start is when the clock of a bubble starts.
var start = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

func TestKeeper(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hourly := Job{"hourly", "0 * * * *", start}
		c := newCluster(hourly)
		follow := func(nodes ...string) (stop func()) {
			ctx, cancel := context.WithCancel(t.Context())
			var following sync.WaitGroup
			for _, name := range nodes {
				following.Go(func() { c.node(name).RunJobs(ctx) })
			}
			return func() { cancel(); following.Wait() }
		}

		wait := func(d time.Duration) { time.Sleep(d); synctest.Wait() }

		stop := follow("a", "b", "c")
		wait(150 * time.Minute)
		c.expect(t, "hourly 1h0m0s", "hourly 2h0m0s")
		stop()

		wait(3 * time.Hour) // nobody is there at 3h, 4h and 5h
		stop = follow("a", "b")
		wait(time.Minute)
		c.expect(t, "hourly 5h0m0s")

		often := Job{"often", "@every 10m", time.Now()}
		c.put(hourly, often)
		wait(20 * time.Minute) // until 5h51m
		c.expect(t, "often 5h40m0s", "often 5h50m0s")
		c.put(hourly)

		c.mu.Lock()
		c.down = true
		c.mu.Unlock()
		wait(30 * time.Minute)
		c.expect(t)
		c.mu.Lock()

		c.down = false
		c.mu.Unlock()
		wait(10 * time.Minute)
		c.expect(t, "hourly 6h0m0s")
		stop()
	})
}

// Runs of random length, on three nodes and with edits of the job, never overlap, never repeat and never stall.
func TestRunsDoNotOverlap(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			const interval = 10 * time.Second
			c := newCluster(Job{"slow", "@every 10s", start})
			lengths, edits := seedtest.Rand(seed, 1), seedtest.Rand(seed, 2)
			var running atomic.Int32
			lastDue, lastEnd := start, start

			run := func(ctx context.Context, _ Job, due time.Time) error {
				defer running.Add(-1)
				if running.Add(1) > 1 {
					t.Errorf("seed %d: the run of %s overlaps another", seed, due.Sub(start))
					return nil
				}

				at := due.Sub(start)
				if !due.After(lastDue) {
					t.Errorf(
						"seed %d: the run of %s follows that of %s, want a later one",
						seed,
						at,
						lastDue.Sub(start),
					)
				}
				if late := time.Since(due); late > interval {
					t.Errorf("seed %d: the run of %s began %s late, want at most %s", seed, at, late, interval)
				}
				if pause := time.Since(lastEnd); pause > interval+time.Second {
					t.Errorf("seed %d: the run of %s began %s after the last one ended, want at most %s",
						seed, at, pause, interval+time.Second)
				}

				sleepUntil(ctx, time.Now().Add(time.Duration(lengths.Int64N(int64(4*interval)))))
				lastDue, lastEnd = due, time.Now()
				return nil
			}

			ctx, cancel := context.WithCancel(t.Context())
			var following sync.WaitGroup
			for _, name := range []string{"a", "b", "c"} {
				keeper := c.node(name)
				keeper.Run = run
				following.Go(func() { keeper.RunJobs(ctx) })
			}

			for time.Since(start) < 10*time.Minute {
				sleepUntil(ctx, time.Now().Add(interval+time.Duration(edits.Int64N(int64(time.Minute)))))
				c.put(Job{"slow", "@every 10s", time.Now()})
			}
			cancel()
			following.Wait()
			if time.Since(lastDue) > 6*interval {
				t.Errorf("seed %d: no run since %s", seed, lastDue.Sub(start))
			}
		})
	}
}
