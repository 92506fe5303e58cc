package chain

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/condition"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/httpmsg"
)

// run is one request on its way through a chain.
type run struct {
	*compiled
	chain request.Chain
	last  caddyhttp.Handler
	links []link
	short [3]link     // holds the links of up to two steps, which saves an allocation
	sent  http.Header // the client's values of the ambiguous headers
}

// link is the rest of a chain from one step on.
type link struct {
	*run
	from int
}

// Serve sends a request through a chain, and to last if all steps admit it.
func (s *Set) Serve(chain *gateway.Chain, m gateway.Match, w http.ResponseWriter, r *http.Request, last caddyhttp.Handler) error {
	c := s.acquire(chain)
	defer s.release(c)
	if c.err != nil {
		return &httpmsg.StatusError{Status: http.StatusServiceUnavailable, Err: c.err}
	}
	state := request.StateOf(r)
	if c.guarded {
		state.Guards++
	}
	run := &run{compiled: c, chain: request.Chain{Source: chain, Match: m, Params: &c.params, Errors: c}, last: last}
	s.begin(c, &run.chain, state, r)
	run.links = slices.Grow(run.short[:0], len(c.steps)+1)
	for i := range len(c.steps) + 1 {
		run.links = append(run.links, link{run, i})
	}
	if c.ambiguous != nil {
		run.sent = r.Header.Clone()
	}
	err := run.links[0].ServeHTTP(w, r)
	if err != nil && state.Policy != "" && state.Reason == "" {
		state.Reason = request.Reason(err)
	}
	if err == nil {
		return nil
	}
	if st := c.errorWriter(r); st != nil {
		extra := state.Extra()
		extra.WriteError, extra.ErrorPolicy = st.handler.(policy.ErrorWriter).WriteError, chain.Steps[st.index].Policy
	}
	return err
}

// errorWriter returns the first step that applies of those that write error responses, or nil.
func (c *compiled) errorWriter(r *http.Request) *step {
	for i, st := range c.errorWriters {
		if applies, _ := st.applies(r); applies { // the request has failed already
			return &c.errorWriters[i]
		}
	}
	return nil
}

// Formatted reports whether a step writes the error responses of a request.
func (c *compiled) Formatted(r *http.Request) bool { return c.errorWriter(r) != nil }

// begin prepares a request for the first step: it gets the placeholders of its route, and loses the identity headers
// that the client has sent.
func (s *Set) begin(c *compiled, chain *request.Chain, state *request.State, r *http.Request) {
	state.Chain, state.Index = chain, 0
	if when := chain.Match.Captures(); when != nil && c.readsCaptures {
		s.setCaptures(when, r)
	}
	for _, name := range c.identity {
		delete(r.Header, name)
	}
}

// ServeHTTP implements [caddyhttp.Handler].
func (l *link) ServeHTTP(w http.ResponseWriter, r *http.Request) error {
	state := request.StateOf(r) // not kept in the run: a cache continues with a copy of the request
	state.Policy = ""
	for _, st := range l.steps[l.from:] {
		if applies, err := st.applies(r); err != nil {
			return err
		} else if !applies {
			if err := st.checkSkipped(&l.chain, r); err != nil {
				return err
			}
			continue
		}
		next := &l.links[st.next]
		if st.handler == nil {
			return l.chain.Source.Scripts[st.index].Serve(w, r, l.chain.Match.HookInfo(request.ClientIP(r), &state.Trace), func(w http.ResponseWriter, r *http.Request) error {
				return request.WithStatus(next.ServeHTTP(w, r))
			})
		}
		state.Enter(&l.chain, st.index)
		err := st.handler.ServeHTTP(w, r, next)
		if err != nil && state.Limited && state.Chain == &l.chain && int(state.Index) == st.index {
			next.extendRetryAfter(w.Header(), r)
			state.Enter(&l.chain, st.index)
		}
		return err
	}
	for _, name := range l.ambiguous {
		if slices.Equal(r.Header[name], l.sent[name]) {
			delete(r.Header, name)
		}
	}
	if l.readsCaptures {
		if when := l.chain.Match.Captures(); when != nil && strings.Contains(when.When, "header_regexp") {
			state.Guards++ // the response may depend on a header that is in no cache key
		}
	}
	return l.last.ServeHTTP(w, r)
}

// extendRetryAfter raises the Retry-After of a rate limit's rejection to when the limits from l on admit the request,
// too. It stops at a step that may change what they count by.
func (l *link) extendRetryAfter(header http.Header, r *http.Request) {
	seconds, err := strconv.ParseInt(header.Get("Retry-After"), 10, 64)
	if err != nil {
		return
	}
	for _, st := range l.steps[l.from:] {
		if applies, err := st.applies(r); err == nil && !applies {
			continue
		}
		if throttler, ok := st.handler.(policy.Throttler); ok {
			request.StateOf(r).Enter(&l.chain, st.index)
			seconds = max(seconds, int64(math.Ceil(throttler.RetryAfter(r).Seconds())))
		} else if !st.traits.KeepsRequest || st.traits.Phase == policy.PhaseAuthentication {
			break
		}
	}
	header.Set("Retry-After", strconv.FormatInt(seconds, 10))
}

// applies evaluates the condition of a step. If that needs a value which the request lacks, the stricter choice is
// made; where neither is known to be stricter, the request is rejected.
func (st step) applies(r *http.Request) (bool, error) {
	if st.when == nil {
		return true, nil
	}
	matches, err := st.when.Match(r)
	switch {
	case err == nil:
		return matches, nil
	case !errors.Is(err, condition.ErrUnset):
		return false, fmt.Errorf("use: when: %w", err)
	case st.traits.Guard == policy.KnownGuard || rejects(st.traits.Phase):
		return true, nil
	case st.traits.Guard == policy.NoGuard && st.traits.Phase != policy.PhaseAny:
		return false, nil
	}
	return false, caddyhttp.Error(http.StatusBadRequest, fmt.Errorf("use: when: %w", err))
}

// checkSkipped rejects a request that avoids the condition of a guard only through the spelling of its path.
func (st step) checkSkipped(chain *request.Chain, r *http.Request) error {
	return chain.Match.Routing.CheckSkipped(st.index, r.URL, func(u *url.URL) bool {
		matches, err := st.when.MatchURL(r, u, func(name string) string { return chain.Params.ParamIn(chain.Match.Routing, u.Path, name) })
		return matches || err != nil
	})
}

// Explain sets the state of each step for a request, without running any. steps are in the order of the chain.
func (s *Set) Explain(m gateway.Match, r *http.Request, steps []explain.Step) error {
	c := s.acquire(m.Chain())
	defer s.release(c)
	chain := &request.Chain{Source: m.Chain(), Match: m, Params: &c.params}
	s.begin(c, chain, request.StateOf(r), r)
	next, rejection := 0, c.err
	for i, st := range c.steps {
		out := &steps[st.index]
		switch applies, err := st.applies(r); {
		case i < next:
			out.State, out.Why = explain.Skipped, "another step of this policy takes precedence"
		case st.when != nil && st.when.LiveInput() != "":
			out.State, out.Why = explain.Depends, "on "+st.when.LiveInput()
		case err != nil:
			out.State, out.Why = explain.Depends, "it fails: "+request.Reason(err)
		case !applies:
			rejection = cmp.Or(rejection, st.checkSkipped(chain, r))
			out.State, out.Why = explain.Skipped, "its condition does not hold"
		default:
			out.State, next = explain.Runs, st.next
		}
	}
	return rejection
}

// ServeCORS runs the first step that applies of a chain of CORS steps, then last. It leaves the request's state as it is,
// because that describes the error to which last responds.
func (s *Set) ServeCORS(chain *gateway.Chain, w http.ResponseWriter, r *http.Request, last caddyhttp.Handler) error {
	c := s.acquire(chain)
	defer s.release(c)
	for _, st := range c.steps {
		if applies, _ := st.applies(r); applies { // the request has failed already
			return st.handler.ServeHTTP(w, r, last)
		}
	}
	return last.ServeHTTP(w, r)
}
