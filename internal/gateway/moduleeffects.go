package gateway

import (
	"bytes"
	"context"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js/compiler"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// moduleEffects returns, by module name, what the final module of the route and the modules of its steps can do to a
// request. It may have to compile them.
func (rt *Route) moduleEffects() map[string]router.Effects {
	all := map[string]router.Effects{}
	for _, step := range rt.Scripts() {
		effects := rt.effectsBeforeProxy(step.Bundle)
		// On a route without a service, the only question about the final module is whether it can send requests.
		if rt.Service == nil && rt.endsWith(step) {
			effects = router.Effects{
				OnlyResponds: hasOnlyHooks(step.Bundle, "requestHandler") &&
					!slices.ContainsFunc(step.Modules, maySend),
			}
		}
		all[step.Names.Module] = effects
	}
	return all
}

// moduleMayRefuse reports whether a module of the route might reject clients.
func (rt *Route) moduleMayRefuse(name string) bool {
	return slices.ContainsFunc(rt.Scripts(), func(step *script.Step) bool {
		return step.Names.Module == name && step.MayRefuse()
	})
}

// endsWith reports whether a module is the last thing that the route runs, for all its requests, and is no guard.
func (rt *Route) endsWith(module *script.Step) bool {
	if rt.FinalModule != nil {
		return module == rt.FinalModule
	}
	last := len(rt.Chain.Steps) - 1
	return rt.Chain.Scripts[last] == module && rt.Chain.Steps[last].When == "" && !rt.Chain.Steps[last].Guard
}

// effectsBeforeProxy describes what a module of the route can do to a request that is then proxied.
func (rt *Route) effectsBeforeProxy(b *script.Bundle) (e router.Effects) {
	e.ProxiesElsewhere = rt.proxiesElsewhere
	if hasOnlyHooks(b, "requestModifier", "responseModifier") {
		e.RequestHeaders, e.OnlyEditsHeaders = compiler.OnlyEditsHeaders(script.Source(b.Modules[0]))
	}
	return e
}

// proxiesElsewhere implements [router.Effects.ProxiesElsewhere].
func (rt *Route) proxiesElsewhere(otherRoute *router.Route) bool {
	other, ok := otherRoute.Owner.(*Route)
	if !ok || !rt.usesOnlyService() || !other.usesOnlyService() {
		return false
	}
	return !rt.Service.MayShareAddress(other.Service)
}

// usesOnlyService reports whether the route has a service, and no hook that could choose another upstream.
func (rt *Route) usesOnlyService() bool {
	keepsUpstream := rt.FinalModule == nil ||
		hasOnlyHooks(rt.FinalModule.Bundle, "requestModifier", "responseModifier", "errorHandler")
	return rt.Service != nil && keepsUpstream && !rt.ChoosesUpstream(context.Background())
}

// hasOnlyHooks reports whether a bundle compiles, and has no hooks but the named ones.
func hasOnlyHooks(b *script.Bundle, names ...string) bool {
	hooks, err := b.Hooks(context.Background())
	return err == nil && !slices.ContainsFunc(hooks, func(name string) bool { return !slices.Contains(names, name) })
}

// maySend reports whether a module's source names one of the APIs that send requests. A false positive is harmless: it
// only keeps a check in place.
func maySend(m *resource.Module) bool {
	return bytes.Contains(m.Payload, []byte("fetch")) || bytes.Contains(m.Payload, []byte("WebSocket"))
}
