package node

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/lib/schedule"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Schedules tell whether the last run has failed, and not one before.
func TestFailedRuns(t *testing.T) {
	key := Key{Dir: t.TempDir()}
	n := start(t, key)
	m := &resource.Module{
		Name: "clean", Namespace: "default", Type: resource.JavaScript, Schedule: "@yearly",
		Payload: []byte(`export const scheduled = async (event) => {
			const year = new Date(event.scheduledTime).getUTCFullYear();
			if (year < 2000) throw new Error("no");
			if (year === 2001) await new Promise(() => setTimeout(() => {}, 20_000));
		}`),
	}

	if _, err := n.Writer().Put(t.Context(), m, state.Condition{}); err != nil {
		t.Fatal(err)
	}
	keeper := n.scheduler()
	jobs, _ := keeper.Jobs()
	due := func(year int) time.Time { return time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC) }

	claim := func(year int) {
		t.Helper()
		if mine, err := n.Store.Once(t.Context(), jobs[0].Name, schedule.Slot(due(year))); !mine || err != nil {
			t.Fatalf("claiming the run of %d = %t, %v, want true, nil", year, mine, err)
		}
	}

	stopped, stop := context.WithCancel(t.Context())
	stop()
	for _, run := range []struct {
		year   int
		ctx    context.Context
		failed bool
	}{
		{1998, t.Context(), true},
		{1999, t.Context(), true},
		{2000, t.Context(), false},
		{2001, stopped, true},
		{2002, t.Context(), false},
	} {
		claim(run.year)
		keeper.OnRunEnded(run.ctx, jobs[0], due(run.year), keeper.Run(run.ctx, jobs[0], due(run.year)))
		list, err := n.Schedules()
		switch {
		case err != nil:
			t.Errorf("Schedules after the run of %d: %v", run.year, err)
		case len(list) != 1:
			t.Errorf("Schedules after the run of %d = %+v, want one schedule", run.year, list)
		case list[0].Last == nil || !list[0].Last.Equal(due(run.year)):
			t.Errorf("Last after the run of %d = %v, want %v", run.year, list[0].Last, due(run.year))
		case list[0].Failed != run.failed:
			t.Errorf("Failed after the run of %d = %t, want %t", run.year, list[0].Failed, run.failed)
		}
	}

	// A run in progress when the process is killed has failed; one that has ended has not, even if the node learns that
	// too late.
	n.storeRunResult(t.Context(), failedRunPrefix+jobs[0].Name, schedule.Slot(due(2002)))
	for _, killed := range []bool{false, true} {
		if killed {
			claim(2003)
		}
		if err := n.Destruct(); err != nil {
			t.Fatal(err)
		}

		n = start(t, key)
		n.endSchedules()
		list, err := n.Schedules()
		switch {
		case err != nil:
			t.Errorf("Schedules after a restart (during a run: %t): %v", killed, err)
		case len(list) != 1:
			t.Errorf("Schedules after a restart (during a run: %t) = %+v, want one schedule", killed, list)
		case list[0].Failed != killed:
			t.Errorf("Failed after a restart (during a run: %t) = %t, want %t", killed, list[0].Failed, killed)
		}
	}
}

// When Caddy stops, a run has some time to end.
func TestScheduledRunGetsTimeToEndAtShutdown(t *testing.T) {
	said := make(chan string, 2)
	n := start(t, Key{Memory: true}, zap.Hooks(func(e zapcore.Entry) error {
		if e.Message == "begun" || strings.Contains(e.Message, "canceling them") {
			said <- e.Message
		}
		return nil
	}))

	m := &resource.Module{
		Name: "long", Namespace: "default", Type: resource.JavaScript, Schedule: "@yearly",
		Payload: []byte(
			`export const scheduled = async () => { console.log("begun"); await new Promise(() => setTimeout(() => {}, 20_000)) }`,
		),
	}
	if _, err := n.Writer().Put(t.Context(), m, state.Condition{}); err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(t.Context())
	var run sync.WaitGroup
	run.Go(func() { _, _ = n.Gateway.RunScheduled(ctx, m.Key(), time.Now()) })
	<-said
	late, end := context.WithCancel(t.Context())
	end()
	n.Gateway.Drain(late)
	stop()
	run.Wait()

	select {
	case <-said:
	default:
		t.Error("nobody has waited for the run")
	}
}

// A run stops when its node loses the lock, because another node may then start one.
func TestLostLockCancelsRun(t *testing.T) {
	n := start(t, Key{Memory: true})
	lock, err := n.Store.Lock(t.Context(), "job")
	if err != nil {
		t.Fatal(err)
	}

	n.runWithLock(t.Context(), lock, func(ctx context.Context) {
		if err := lock.Unlock(ctx); err != nil {
			t.Fatal(err)
		}
		<-ctx.Done()
		if cause := context.Cause(ctx); !strings.Contains(cause.Error(), "lost the job's lock") {
			t.Errorf("canceled by %v", cause)
		}
	})
}

// start starts a node until the test ends.
func start(t *testing.T, key Key, logging ...zap.Option) *Node {
	t.Helper()
	n := New(key)
	t.Cleanup(func() { _ = n.Destruct() })
	logger := zap.New(
		zapcore.NewCore(
			zapcore.NewJSONEncoder(zapcore.EncoderConfig{}), zapcore.AddSync(io.Discard), zapcore.InfoLevel,
		),
		logging...,
	)
	if err := n.Use(&Settings{Logger: logger, Gateway: gateway.Options{Logger: logger}}); err != nil {
		t.Fatal(err)
	}

	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return n
}

// A run that a node with a wrong clock has claimed for the future blocks no other, and no such run is claimed.
func TestFutureRunsDoNotCount(t *testing.T) {
	n := start(t, Key{Memory: true})
	keeper := n.scheduler()
	const job = "schedule/default/clean"
	now, future := schedule.Slot(time.Now()), schedule.Slot(time.Now().Add(9*time.Hour))

	if !keeper.IsSlotClaimed(job, future) {
		t.Error("the node would claim a run in the future")
	}

	if _, err := n.Store.Once(t.Context(), job, future); err != nil { // as an older release does
		t.Fatal(err)
	}
	if keeper.IsSlotClaimed(job, now) {
		t.Error("the current run counts as claimed")
	}

	for _, want := range []bool{true, false} {
		if mine, err := keeper.ClaimSlot(t.Context(), job, now); mine != want || err != nil {
			t.Errorf("claiming the current run: got %t, %v, want %t", mine, err, want)
		}
	}
	if !keeper.IsSlotClaimed(job, now) {
		t.Error("the current run can be claimed again")
	}
}
