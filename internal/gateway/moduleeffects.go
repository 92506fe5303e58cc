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

// moduleEffects examines the entry module of the route and those of its steps, which may compile them.
func (p *Route) moduleEffects() map[string]router.Effects {
	all := map[string]router.Effects{}
	for _, step := range p.Scripts() {
		effects := p.effectsBeforeProxy(step.Bundle)
		if p.Service == nil && p.endsWith(step) {
			effects = router.Effects{
				OnlyResponds: hasOnly(step.Bundle, "requestHandler") && !slices.ContainsFunc(step.Modules, maySend),
			}
		}
		all[step.Names.Module] = effects
	}
	return all
}

// endsWith reports whether a module is the last thing that the route runs, for all its requests, and is no guard.
func (p *Route) endsWith(module *script.Step) bool {
	if p.Last != nil {
		return module == p.Last
	}
	last := len(p.Chain.Steps) - 1
	return p.Chain.Scripts[last] == module && p.Chain.Steps[last].When == "" && !p.Chain.Steps[last].Guard
}

func (p *Route) effectsBeforeProxy(b *script.Bundle) (e router.Effects) {
	e.ProxiesElsewhere = p.proxiesElsewhere
	if hasOnly(b, "requestModifier", "responseModifier") {
		e.RequestHeaders, e.OnlyEditsHeaders = compiler.OnlyEditsHeaders(script.Source(b.Modules[0]))
	}
	return e
}

// proxiesElsewhere implements [router.Effects.ProxiesElsewhere].
func (p *Route) proxiesElsewhere(than *router.Route) bool {
	other, ok := than.Owner.(*Route)
	if !ok || !p.usesOnlyService() || !other.usesOnlyService() {
		return false
	}
	return !p.Service.SharesAddress(other.Service)
}

// usesOnlyService reports whether the route has a service, and no hook that could choose another upstream.
func (p *Route) usesOnlyService() bool {
	staysThere := p.Last == nil || hasOnly(p.Last.Bundle, "requestModifier", "responseModifier", "errorHandler")
	return p.Service != nil && staysThere && !p.ChoosesUpstream(context.Background())
}

// hasOnly reports whether a bundle compiles, and has no hooks but the named ones.
func hasOnly(b *script.Bundle, names ...string) bool {
	hooks, err := b.Hooks(context.Background())
	return err == nil && !slices.ContainsFunc(hooks, func(name string) bool { return !slices.Contains(names, name) })
}

// maySend reports whether a module names one of the APIs that send requests. A false match only keeps a check in place.
func maySend(m *resource.Module) bool {
	return bytes.Contains(m.Payload, []byte("fetch")) || bytes.Contains(m.Payload, []byte("WebSocket"))
}
