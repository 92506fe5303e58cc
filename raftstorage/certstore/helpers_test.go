package certstore

import (
	"context"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// TestMain looks for goroutines that nobody has ended, but for those of the file storage.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/caddyserver/certmagic.keepLockfileFresh"))
}

// counting is a node that counts what is asked of others.
type counting struct {
	*raftstorage.Node
	proposals, barriers atomic.Int64
}

func (c *counting) Propose(ctx context.Context, ops ...state.Op) (state.Outcome, error) {
	c.proposals.Add(1)
	return c.Node.Propose(ctx, ops...)
}

func (c *counting) Barrier(ctx context.Context) error {
	c.barriers.Add(1)
	return c.Node.Barrier(ctx)
}

// open makes a storage on a node of its own, whose log is in memory.
func open(t testing.TB) (*Storage, *counting) {
	t.Helper()
	return openNode(t, raftstorage.Config{Memory: true}, t.TempDir())
}

func openInDir(t testing.TB, dir string) (*Storage, *counting) {
	t.Helper()
	return openNode(t, raftstorage.Config{Dir: dir}, dir)
}

func openNode(t testing.TB, cfg raftstorage.Config, keyDir string) (*Storage, *counting) {
	t.Helper()
	n := &counting{Node: raftstorage.New(cfg)}
	if err := n.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeNode(t, n) })
	return New(n, keyring.New(n, keyring.Source{File: keyDir + "/" + keyring.FileName})), n
}

func closeNode(t testing.TB, n *counting) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := n.Close(ctx); err != nil {
		t.Error(err)
	}
}

func store(t testing.TB, s *Storage, key, value string) {
	t.Helper()
	if err := s.Store(t.Context(), key, []byte(value)); err != nil {
		t.Fatal(err)
	}
}

func load(t testing.TB, s *Storage, key string) string {
	t.Helper()
	value, err := s.Load(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	return string(value)
}

// takesLong skips a test that waits for seconds, unless the fault tests run.
func takesLong(t *testing.T) {
	t.Helper()
	if os.Getenv("DGATE_FAULTS") == "" {
		t.Skip("takes seconds: DGATE_FAULTS=short go test ./raftstorage/...")
	}
}
