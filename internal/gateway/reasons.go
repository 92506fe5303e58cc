package gateway

import (
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// SafeScheduledReason is [script.SafeReason] for an error of [Gateway.RunScheduled].
func (g *Gateway) SafeScheduledReason(key resource.Key, scriptErr *js.Error) string {
	var modules []*resource.Module
	if n, err := g.namespaceOfScheduled(key); err == nil {
		modules = n.scheduled[key.Name].modules
	}
	return script.SafeReason(scriptErr, modules)
}
