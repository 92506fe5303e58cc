package policy

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/egress"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// Env holds the dependencies of a policy. The server, a rehearsal and a test gateway each pass their own, so a
// policy must keep no state in package variables.
type Env struct {
	// Site is true for a directive in a Caddyfile, whose author is trusted with files and environment variables.
	Site bool
	// Secrets are read by [Env.Secret].
	Secrets Secrets
	// Consumers looks up API keys.
	Consumers Consumers
	// Egress restricts [Env.Transport]. It may be nil.
	Egress egress.Filter
	// Limiter counts for [Env.Allow].
	Limiter *ratelimit.Limiter
	// Broadcast sends a JSON object to every [Receiver] on the other nodes. It may be nil.
	Broadcast func(ctx context.Context, message []byte) error
	// Handlers yields the handlers in use on this node. It may be nil, and must not be called from Provision.
	Handlers iter.Seq[Handler]
	// Directives are the Caddyfile directives that the server allows in addition to the default ones.
	Directives []string
	// Isolated is true in the tests of modules, where nothing may reach the network except through [Env.Transport].
	Isolated bool
	// Values holds the values of [Shared].
	Values *sync.Map
}

// SiteEnv returns the environment for a handler that Caddy has loaded as a module.
func SiteEnv() *Env { return &Env{Site: true, Limiter: ratelimit.Process, Values: &siteValues} }

var siteValues sync.Map //nolint:gochecknoglobals // a site has no other owner that outlives a reload

// Secrets reads the secrets of namespaces.
type Secrets interface {
	// Secret returns a decrypted secret, or false if there is none. The error never contains the value.
	Secret(ctx context.Context, namespace, name string) (value string, ok bool, err error)
}

// Consumer is the owner of an API key.
type Consumer = identity.Consumer

// Consumers looks up the API keys of namespaces.
type Consumers interface {
	// Consumer returns the owner of a key. For an unknown or expired key, the error has the code unauthorized.
	Consumer(ctx context.Context, namespace, key string) (*Consumer, error)
}

// Secret returns the current value of a secret in the namespace of a request.
func (e *Env) Secret(r *http.Request, name string) (string, error) {
	if e.Secrets == nil {
		return "", errors.New("secrets are available only to the policies of resources")
	}

	namespace := request.StateOf(r).Namespace
	value, ok, err := e.Secrets.Secret(r.Context(), namespace, name)
	if err == nil && !ok {
		err = fmt.Errorf("there is no secret %s in the namespace %s", name, namespace)
	}
	return value, err
}

// Transport returns a new transport that cannot reach protected addresses, such as that of the admin API.
func (e *Env) Transport() *http.Transport {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if e.Egress != nil {
		egress.Protect(transport, e.Egress, false) // false: the target is not chosen by a script
	}
	return transport
}

// Allow counts a request for a key of the running step, across the cluster, and reports whether it is within limit
// requests per window. The window is clamped to between one second and 31 days.
func (e *Env) Allow(r *http.Request, key string, limit int, window time.Duration) bool {
	if limit < 1 {
		return false
	}

	window = min(max(window, ratelimit.MinWindow), ratelimit.MaxWindow)
	rule := ratelimit.NewRule(min(limit, ratelimit.MaxLimit), 0, window) // 0: no limit on bursts
	counter := ratelimit.NewKey(request.StateOf(r).StepID, window.String(), key)
	return rehearsal.Take(r.Context(), e.Limiter, counter, rule).Pass
}

// Shared returns the value for a key, creating it if necessary. It outlives changes of options and reloads, and
// rehearsals see it too. As with context values, the key should have an unexported type. Values are never removed: for
// state that depends on options, share one [github.com/caddyserver/caddy/v2.UsagePool].
func Shared[T any](e *Env, key any, create func() T) T {
	value, ok := e.Values.Load(key)
	if !ok {
		value, _ = e.Values.LoadOrStore(key, create())
	}
	return value.(T)
}
