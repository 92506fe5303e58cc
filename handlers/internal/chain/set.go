// Package chain compiles the `use` lists of routes and runs requests through them. It knows policies only by their
// traits.
//
// A [Set] (set.go) holds the compiled chains. compile.go builds one from the shared handlers and conditions in
// parts.go, which cleanup.go disposes of. These files analyze its steps:
//   - admission.go: which steps could respond before the guards have accepted a request
//   - cachesafe.go and examine.go: when a cache is bypassed, and what it must know about earlier steps
//   - setheaders.go: which headers steps have set, for the policy llm
//
// serve.go runs a request through a chain, with the help of:
//   - select.go: which steps apply, by their `when`
//   - recheck.go: evaluating a condition again, after the steps that have waited for a login
//   - waiting.go: counting a user's quota after the login, wherever it is listed
//   - afterguards.go: running the policy idempotency after the last guard
//   - refusal.go: the later limits in the headers of a 429
//   - uncounted.go: counting the tokens of a request that has a budget, but has skipped all llm steps
//   - gate.go: withholding responses that come before a guard
//   - detour.go: switching to the steps of the service that fetchUpstream has chosen
//   - logins.go: withholding the cookies and passwords of logins that the route does not need
//   - verify.go: the guards of other routes, for a path that an upstream may interpret differently
//
// closed.go closes the routes whose stored guard could never refuse a client.
//
// route.go evaluates the conditions of routes. explain.go and lint.go describe steps without running them.
package chain

import (
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/condition"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// Set holds the compiled chains of one configuration. Chains share equal handlers and conditions, so a change
// compiles only what is new.
type Set struct {
	// UserLists tells which Basic logins are withheld from other routes. Set it before the first request.
	UserLists request.UserLists

	ctx            caddy.Context
	env            func() *policy.Env
	isForRehearsal bool
	compiler       *condition.Compiler
	pool           *caddy.UsagePool // of *part, by partKey

	updating  sync.Mutex // held while compiling, which requests do not wait for
	keepRound int        // counts the calls of Keep
	closed    bool

	mu         sync.RWMutex
	chains     map[[sha256.Size]byte]*compiled // written with both locks held
	openGuards []string                        // see [Set.OpenGuards]
}

// NewSet returns an empty set. It calls env for each handler that it creates.
func NewSet(ctx caddy.Context, env func() *policy.Env) *Set {
	return &Set{
		ctx:      ctx,
		env:      env,
		compiler: condition.NewCompiler(ctx),
		pool:     caddy.NewUsagePool(),
		chains:   map[[sha256.Size]byte]*compiled{},
	}
}

// ForRehearsal returns an empty set for replaying requests against a change. It runs only policies without side
// effects.
func (s *Set) ForRehearsal() *Set {
	limiter := ratelimit.New()
	set := NewSet(s.ctx, func() *policy.Env {
		env := s.env()
		env.Limiter = limiter
		env.Broadcast = nil
		return env
	})
	set.isForRehearsal = true
	set.UserLists = s.UserLists
	return set
}

// Keep compiles the chains that are new and releases those that are not listed. Requests in flight finish with the
// chains that they have acquired.
func (s *Set) Keep(chains []*gateway.Chain) {
	s.updating.Lock()
	defer s.updating.Unlock()
	if s.closed {
		chains = nil
	}

	s.keepRound++
	var openGuards []string
	for _, chain := range chains {
		// The chain of a service that hooks may choose is not compiled here, but when a request first needs it. From
		// then on, it is kept like any other.
		if chain.CompilesOnDemand && s.chains[chain.Key] == nil {
			continue
		}

		c := s.findOrCompile(chain)
		c.lastKeepRound = s.keepRound
		if open := c.openGuard(); open != nil {
			openGuards = append(openGuards, describeOpenGuard(chain, open))
		}
	}

	slices.Sort(openGuards)
	s.mu.Lock()
	s.openGuards = slices.Compact(openGuards) // many routes can inherit one step
	s.mu.Unlock()

	for key, c := range s.chains {
		if c.lastKeepRound != s.keepRound {
			s.mu.Lock()
			delete(s.chains, key)
			s.mu.Unlock()
			s.release(c)
		}
	}

	if !s.closed && !s.isForRehearsal {
		s.reportProblem()
	}
}

// reportProblem records in the node's event log whether all policies are loaded.
func (s *Set) reportProblem() {
	values := s.env().Values
	if values == nil {
		return
	}
	log, ok := values.Load(event.ValueKey{})
	if !ok {
		return
	}

	stillFailing := func() bool { return s.Problem() != nil }
	log.(*event.Log).RecordResult(event.Subject{Task: "policies"}, s.Problem(), stillFailing)
}

// Add compiles one more chain, and returns the reason if it cannot run.
func (s *Set) Add(chain *gateway.Chain) error {
	s.updating.Lock()
	defer s.updating.Unlock()
	if s.closed {
		return nil // Serve compiles it for one request
	}
	return s.findOrCompile(chain).compileErr
}

// findOrCompile returns the compiled form of a chain, which it compiles and stores if necessary. The caller holds
// s.updating.
func (s *Set) findOrCompile(chain *gateway.Chain) *compiled {
	c := s.chains[chain.Key]
	if c != nil {
		return c
	}

	c = s.compile(chain)
	if c.compileErr != nil && !s.isForRehearsal { // it was checked before it was stored, but perhaps by another build
		s.ctx.Logger().Error("cannot load a policy; routes that use it respond with 503", zap.Error(c.compileErr))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.chains[chain.Key] = c
	return c
}

// Close releases all chains.
func (s *Set) Close() {
	s.updating.Lock()
	s.closed = true
	s.updating.Unlock()
	s.Keep(nil)
}

// acquireExisting returns a compiled chain, which the caller must release, or nil.
func (s *Set) acquireExisting(chain *gateway.Chain) *compiled {
	s.mu.RLock()
	defer s.mu.RUnlock()
	c := s.chains[chain.Key]
	if c != nil {
		c.refs.Add(1)
	}
	return c
}

// acquire returns a compiled chain, which the caller must release.
func (s *Set) acquire(chain *gateway.Chain) *compiled {
	if c := s.acquireExisting(chain); c != nil {
		return c
	}
	return s.compile(chain) // the request was routed by a table that has been replaced since
}

// acquireOnDemand is like acquire for the chain of a service that a hook has chosen, and adds that chain to the set. A
// chain with an error is not added, or a client could make the node report a problem.
func (s *Set) acquireOnDemand(chain *gateway.Chain) *compiled {
	if c := s.acquireExisting(chain); c != nil {
		return c
	}

	c := s.compile(chain)
	if c.compileErr != nil {
		return c
	}

	s.updating.Lock()
	defer s.updating.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed && s.chains[chain.Key] == nil {
		c.refs.Add(1)
		s.chains[chain.Key] = c
	}
	return c
}

// release drops a reference to c. The last one releases its handlers and conditions.
func (s *Set) release(c *compiled) {
	if c.refs.Add(-1) > 0 {
		return
	}
	for _, key := range c.parts {
		if _, err := s.pool.Delete(key); err != nil {
			s.ctx.Logger().Error("cleaning up a policy", zap.String("policy", key.policy), zap.Error(err))
		}
	}
}

// Handlers yields the handlers in use.
func (s *Set) Handlers(yield func(policy.Handler) bool) {
	var all []policy.Handler
	s.pool.Range(func(_, value any) bool {
		if p := value.(*part); p.handler != nil && p.err == nil {
			all = append(all, p.handler)
		}
		return true
	})
	slices.Values(all)(yield)
}

// Problem reports the steps that this node cannot load.
func (s *Set) Problem() error {
	s.mu.RLock()
	defer s.mu.RUnlock()

	var all []error
	for _, c := range s.chains {
		if c.compileErr != nil && c.openGuard() == nil {
			all = append(all, c.compileErr)
		}
	}

	slices.SortFunc(all, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return errors.Join(slices.CompactFunc(all, func(a, b error) bool { return a.Error() == b.Error() })...)
}
