package node

import (
	"context"
	"net/http"
	"net/url"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway/moduledata"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// replayDeps returns the host dependencies for scripts that run in a rehearsal, which replays live requests against a
// proposed change. Such scripts can read the node's data, but their writes are not stored and they send nothing.
func (n *Node) replayDeps(cache *storage.Cache) host.Deps {
	data := moduledata.New(func(context.Context) (*change.Writer, error) {
		return &change.Writer{Store: dryStore{n.Store}, Sealer: n.Keys, Trusted: true}, nil
	}, n.Keys)

	client := fetch.New(fetch.Options{})
	client.OverrideTransport = noRequests{}
	client.Services = func(_ context.Context, _, name string) (*url.URL, http.RoundTripper, error) {
		return &url.URL{Scheme: "http", Host: name}, noRequests{}, nil
	}
	return host.Deps{Fetch: client, Documents: data, Cache: cache.ReplayView()}
}

// dryStore simulates changes without storing them. Each replayed request buffers its own writes, so dryStore receives
// only the writes that scripts make outside a request.
type dryStore struct{ change.Store }

// Propose implements [change.Store].
func (s dryStore) Propose(_ context.Context, ops ...state.Op) (state.Outcome, error) {
	return s.DB().Simulate(ops), nil
}

// noRequests is the HTTP transport for scripts in a rehearsal. It gets what a [fetch.Player] does not, such as the
// handshake of a WebSocket. It fails every request, and marks the outcome of the replayed request as undecided.
type noRequests struct{}

// RoundTrip implements [http.RoundTripper].
func (noRequests) RoundTrip(r *http.Request) (*http.Response, error) {
	if run := rehearsal.RunOf(r.Context()); run != nil {
		run.MarkUndecided("a module sends a request to " + r.URL.Host)
	}
	return nil, fetch.ErrNotRecorded
}
