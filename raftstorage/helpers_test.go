package raftstorage

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// quickTiming is a timing that lets tests of failures end soon.
func quickTiming() *timing {
	t := *defaultTiming()
	t.leaderWait, t.proposeTimeout, t.drainTimeout, t.retryBackoff =
		500*time.Millisecond, 2*time.Second, 500*time.Millisecond, 5*time.Millisecond
	t.minSnapshotInterval = 10 * time.Millisecond
	return &t
}

// start opens a node and closes it at the end of the test.
func start(t testing.TB, cfg Config) *Node {
	t.Helper()
	n := New(withTestLogger(t, cfg))
	if err := n.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stop(t, n) })
	return n
}

func withTestLogger(t testing.TB, cfg Config) Config {
	if cfg.Logger == nil {
		log := zaptest.NewLogger(t, zaptest.Level(zap.ErrorLevel))
		cfg.Logger = func() *zap.Logger { return log }
	}
	return cfg
}

func stop(t testing.TB, n *Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := n.Close(ctx); err != nil {
		t.Errorf("close: %v", err)
	}
}

func service(name, url string) state.Op {
	op, err := state.Put(&resource.Service{Name: name, Namespace: "default", URLs: []string{url}}, state.Condition{})
	if err != nil {
		panic(err)
	}
	return op
}

// write changes something.
func write(t testing.TB, n *Node, ops ...state.Op) state.Outcome {
	t.Helper()
	o, err := proposeWithRetries(t, n, ops...)
	if err != nil {
		t.Fatalf("propose: %v", err)
	}
	return o
}

// proposeWithRetries proposes also if the machine is so busy that leaders are lost meanwhile.
func proposeWithRetries(t testing.TB, n *Node, ops ...state.Op) (state.Outcome, error) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; {
		o, err := n.Propose(t.Context(), ops...)
		switch resource.CodeOf(err) {
		case resource.NoLeader, resource.OutcomeUnknown, resource.IndexTimeout:
			if time.Now().Before(end) {
				continue
			}
		}
		return o, err
	}
}

// resourceNames lists what a node has of a kind.
func resourceNames(t testing.TB, n *Node, kind string) (all []string) {
	t.Helper()
	err := n.DB().View(func(r *state.Reader) error {
		for rec, err := range r.List(kind, "") {
			if err != nil {
				return err
			}
			all = append(all, rec.Key.Name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	return all
}

func numbered(prefix string, i int) string { return fmt.Sprintf("%s%05d", prefix, i) }

// withoutLogs drops the log of a test that makes errors on purpose.
func withoutLogs(cfg Config) Config {
	nop := zap.NewNop()
	cfg.Logger = func() *zap.Logger { return nop }
	return cfg
}

// long tells that the fault tests run.
var long = os.Getenv("DGATE_FAULTS") != ""

// takesLong skips a test that waits for seconds, unless the fault tests run.
func takesLong(t *testing.T) {
	t.Helper()
	if !long {
		t.Skip("takes seconds: DGATE_FAULTS=short go test ./raftstorage/...")
	}
}
