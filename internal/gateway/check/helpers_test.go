package check

import (
	"flag"
	"runtime/debug"
	"testing"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(400) // the heap is small, so the collector would run almost all the time
	}
	m.Run()
}

// newFollowingGateway returns a gateway that follows a store with so many routes, and a writer that checks changes
// against it.
func newFollowingGateway(tb testing.TB, routes int) (*gateway.Gateway, *change.Writer) {
	tb.Helper()
	g, store := newGateway(), gatewaytest.Store(tb, routes)
	gatewaytest.Follow(tb, g.CompileStored, store)
	return g, &change.Writer{Trusted: true, Store: store, Code: Changes{g}}
}

func newGateway() *gateway.Gateway {
	return gateway.New(js.Options{}, gateway.Options{Logger: zap.NewNop()})
}
