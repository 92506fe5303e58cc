package node

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
	"github.com/dgate-io/caddy-dgate/internal/moduledata"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// dryGateway makes a gateway whose scripts read what the node has, and change nothing of it.
func (n *Node) dryGateway(cache *storage.Cache) *gateway.Gateway {
	data := moduledata.New(func(context.Context) (*change.Writer, error) {
		return &change.Writer{Store: dryStore{n.Store}, Sealer: n.Keys}, nil
	}, n.Keys)
	client := fetch.New(fetch.Options{})
	client.Instead = nobody{}
	client.Services = func(_ context.Context, _, name string) (*url.URL, http.RoundTripper, error) {
		return &url.URL{Scheme: "http", Host: name}, nobody{}, nil
	}
	deps := host.Deps{Fetch: client, Documents: data, Secrets: n.Data, Cache: cache.Replayed()}
	return gateway.New(js.Options{Modules: host.Modules(deps), Globals: host.Globals(deps), Env: n.env}, gateway.Options{Logger: zap.NewNop()})
}

// dryStore answers as if changes were made. It gets only those outside of a replay, which keeps its own.
type dryStore struct{ change.Store }

// Propose implements [change.Store].
func (s dryStore) Propose(_ context.Context, ops ...state.Op) (state.Outcome, error) {
	return s.DB().Simulate(ops), nil
}

// nobody answers what scripts ask for in a rehearsal.
type nobody struct{}

// RoundTrip implements [http.RoundTripper].
func (nobody) RoundTrip(r *http.Request) (*http.Response, error) {
	if run := rehearsal.Of(r.Context()); run != nil {
		run.Undecided("a module sends a request to " + r.URL.Host)
	}
	return nil, errors.New("a rehearsal sends no requests")
}
