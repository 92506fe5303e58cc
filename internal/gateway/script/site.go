package script

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Site runs modules around the next handler of a site. It needs neither a table nor a store, and is safe for concurrent
// use.
type Site struct {
	runtime           *Runtime
	limits            js.Limits
	namespace         string
	namespaceResource *resource.Namespace

	code   atomic.Pointer[Bundle]
	mu     sync.Mutex // guards closed, and is held while code is replaced
	closed bool
}

// SiteOptions are what a site runs.
type SiteOptions struct {
	// Modules are the entry, then those that it may import. They get the namespace of the site.
	Modules []*resource.Module
	// Namespace is where the modules keep their data. Default: "default".
	Namespace string
	// Limits bound the modules. A zero field means its default, whatever the options of the gateway say.
	Limits js.Limits
}

// NewSite compiles the modules, and checks them as if they were being stored. ctx bounds only that work. The caller
// must call Close.
func (rt *Runtime) NewSite(ctx context.Context, opts SiteOptions) (*Site, error) {
	namespace := cmp.Or(opts.Namespace, resource.DefaultNamespace)
	s := &Site{
		runtime:           rt,
		limits:            opts.Limits,
		namespace:         namespace,
		namespaceResource: &resource.Namespace{Name: namespace},
	}
	if err := s.Replace(ctx, opts.Modules); err != nil {
		return nil, err
	}
	return s, nil
}

// Replace runs other modules from the next request on. After an error, the site keeps its current ones.
func (s *Site) Replace(ctx context.Context, modules []*resource.Module) error {
	for _, m := range modules {
		m.Namespace = s.namespace
	}

	next := s.runtime.newBundle(modules, &s.limits)
	if err := next.checkForSite(ctx); err != nil {
		next.close()
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if before := s.code.Swap(next); before != nil {
		before.close()
	}
	if s.closed {
		next.close()
	}
	return nil
}

// checkForSite compiles the modules of a site, and returns an error if they cannot run there.
func (b *Bundle) checkForSite(ctx context.Context) error {
	compiled, err := b.ensureCompiled(ctx)
	if err != nil {
		return err
	}

	var errs []error
	for _, m := range b.Modules[1:] { // the entry and its imports are compiled already
		_, err := b.runtime.Engine.Check(ctx, Source(m), *b.siteLimits) // Check logs its own warning
		errs = append(errs, err)
	}

	if compiled.prog.HasHook(hook.Authenticate) {
		b.runtime.logger(b.name()).Warn(
			"dgate_js does not run the hook authenticate: call it from requestModifier and do not export it, "+
				"or use a route with the policy authenticate",
			zap.String("rule", string(lint.UnusedAuthenticate)),
		)
	}

	if compiled.prog.HasHook(hook.FetchUpstream) {
		errs = append(errs, unfitError(compiled.prog,
			"fetchUpstream: there is no service here to choose an upstream for; "+
				"use dynamic upstreams in reverse_proxy, requestHandler, or a module in the use of a route",
		))
	}
	return errors.Join(append(errs, CheckRunsAroundHandler(compiled.prog))...)
}

// CheckRunsAroundHandler returns an error if a program cannot run around another handler.
func CheckRunsAroundHandler(prog *js.Program) error {
	switch {
	case !HasHooks(prog) && prog.HasHook(hook.Authenticate):
		return unfitError(
			prog, "has only the hook authenticate, which needs the step authenticate: { module: NAME } in use",
		)
	case !HasHooks(prog) && HasMessageHook(prog):
		return unfitError(prog, "has only message hooks, which need the step websocket: { module: NAME } in use")
	case !HasHooks(prog):
		return unfitError(
			prog,
			"has none of the hooks requestModifier, requestHandler, responseModifier, errorHandler and fetchUpstream, so nothing would run it",
		)
	}
	return nil
}

// unfitError returns the error for a program that is valid, but cannot run where it is used.
func unfitError(prog *js.Program, why string) error {
	return &js.Error{Kind: js.NotFunction, Module: prog.Entry(), File: prog.Entry(), Message: why}
}

// Close releases the idle VMs. Requests in flight finish on theirs.
func (s *Site) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if bundle := s.code.Load(); bundle != nil {
		bundle.close()
	}
}

// Serve runs the modules around next. client is the client's IP address. The error is a *StatusError, or one that next
// has returned. After an error nothing has been written, except perhaps by next.
func (s *Site) Serve(w http.ResponseWriter, r *http.Request, client string, record *Record, next Next) error {
	bundle := s.code.Load()
	record.Names = bundle.name()
	compiled, err := bundle.ensureCompiled(r.Context())
	if err != nil {
		return bundle.runtime.reportLoadFailure(r.Context(), &record.Script, record.Names, err)
	}
	if compiled.openGuard != nil {
		return compiled.openGuard
	}

	info := hook.Info{RemoteAddr: client, State: &record.Script, Namespace: s.namespaceResource}
	runner := bundle.newRunner(w, r, compiled, record.Names, info).trackCacheability(record)
	return runner.serve(func(w http.ResponseWriter, r *http.Request) error {
		return KeepHookHeaders(w, r, &record.Script, next)
	})
}

// HasHooks reports whether a program has a hook that runs without the policy authenticate.
func HasHooks(p *js.Program) bool {
	for i, h := range hook.Hooks {
		if p.HasHook(i) && !h.RunsOnlyByPolicy {
			return true
		}
	}
	return false
}
